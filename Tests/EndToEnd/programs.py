"""Two programs of Tests/Programs, in the small image of the demo. `make test-programs` runs all of them."""

from concurrent.futures import ThreadPoolExecutor

from catalog import BY_NAME
from running_program import FAILURES, RunningProgram, use_demo_image


def real_programs(site):
    """Mosquitto with two volumes, and a server with SQLite and a second reader, move there and back with their clients"""
    def there_and_back(app):
        try:
            app.start("pi1")
            assert app.program.name != "sqlite" or app.original["locks"] >= 2, f"SQLite holds too few locks: {app.original}"
            for target in ("pi2", "pi1"):
                app.move(target)
        except FAILURES as error:
            raise AssertionError(f"{app.program.title}: {error}\n{app.explain()}") from error
        finally:
            app.remove()

    use_demo_image(site)
    with ThreadPoolExecutor() as pool:
        list(pool.map(there_and_back, [RunningProgram(site, BY_NAME[name]) for name in ("mosquitto-root", "sqlite")]))
