#!/usr/bin/env python3
"""Runs the end-to-end tests: real Docker engines on emulated devices, faults as data, checks from outside.

    run.py [--all | NAME...]

Without arguments it runs the tests that matter most. Tests of one group share a site and run side by side.
Prints a line for each test and writes "PASSED FAILED" to the file $POISE_RESULTS. With POISE_KEEP=1 the devices stay up.
"""

import argparse
import concurrent.futures
import os
import signal
import sys
import time
import traceback

import _search_path  # noqa: F401
import fixture
import suite


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--all", action="store_true", help="run every test")
    parser.add_argument("names", nargs="*", help="run these tests only")
    options = parser.parse_args()
    # The devices would outlive this process.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, break_off)
    passed, failed = run_groups(select(options.all, options.names))
    if "POISE_RESULTS" in os.environ:
        with open(os.environ["POISE_RESULTS"], "w") as file:
            file.write(f"{passed} {failed}\n")
    sys.exit(1 if failed else 0)


def break_off(*_):
    """Removes the devices and ends at once, without waiting for the tests that are running."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    fixture.stop()
    os._exit(130)


def select(everything, names):
    """The groups of tests to run."""
    groups = suite.ALL if everything or names else suite.MOST_IMPORTANT
    if not names:
        return groups
    known = {test.__name__ for group in groups for test in group}
    if unknown := [name for name in names if name not in known]:
        sys.exit(f"no test is called {' or '.join(unknown)}; there are: {', '.join(sorted(known))}")
    chosen = [[test for test in group if test.__name__ in names] for group in groups]
    return [group for group in chosen if group]


def run_groups(groups):
    """How many tests passed and failed."""
    passed = failed = 0
    site = store = None
    try:
        for group in groups:
            # Some tests need devices with other settings of Docker.
            needed = getattr(group[0], "store", None)
            if site and needed != store:
                fixture.stop()
                site = None
            store = needed
            # A test with devices of its own gets no site.
            site = site or (None if hasattr(group[0], "own_devices") else fixture.start(store))
            with concurrent.futures.ThreadPoolExecutor(len(group)) as pool:
                results = list(pool.map(lambda test: run_test(test, site), group))
            passed += results.count(True)
            failed += results.count(False)
            if not all(results):
                # A failed test may leave a device in any state: the next group gets a new site.
                if site:
                    site.print_logs()
                    print(f"All logs are in {site.save_logs()}", file=sys.stderr)
                fixture.stop()
                site = None
    except Exception:
        # The site itself could not be started.
        traceback.print_exc()
        failed += 1
    finally:
        if "POISE_KEEP" not in os.environ:
            fixture.stop()
    return passed, failed


def run_test(test, site):
    """Whether the test passed."""
    title = test.__doc__.strip().splitlines()[0].rstrip(".")
    began = time.monotonic()
    try:
        test(site)
    except Exception:
        print(f"✗ {title} ({time.monotonic() - began:.0f} s)\n{traceback.format_exc()}", file=sys.stderr, flush=True)
        return False
    print(f"✓ {title} ({time.monotonic() - began:.0f} s)", file=sys.stderr, flush=True)
    return True


if __name__ == "__main__":
    main()
