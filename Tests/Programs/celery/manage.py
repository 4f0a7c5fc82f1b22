"""A Django project in one file. Each request is counted by a task of Celery."""

import celery
import psutil
import redis
from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import HttpResponse
from django.urls import path

settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], MIDDLEWARE=["django.middleware.common.CommonMiddleware"])
# With the result backend for Redis, redis-py 6.1 deadlocks if the garbage collector frees a result during `subscribe`.
app = celery.Celery(broker="redis://", backend="rpc://")


@app.task(name="count")
def count():
    assert psutil.Process().memory_info().rss
    return redis.Redis().incr("count")


urlpatterns = [path("", lambda _: HttpResponse(count.delay().get()))]

if __name__ == "__main__":
    execute_from_command_line()
