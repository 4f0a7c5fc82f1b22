FROM programs/python
COPY manage.py /app/
WORKDIR /app
ENV C_FORCE_ROOT=yes
CMD ["sh", "-c", "redis-server --save '' & celery -A manage worker -c 2 --max-tasks-per-child 50 & exec python3 manage.py runserver 0:8000"]
