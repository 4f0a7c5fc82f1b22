// Answers each HTTP request with the next number. It uses what musl does in its own way: threads, a robust mutex,
// thread-local storage, the vDSO's clock, and a timer that calls a function.
#include <assert.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static pthread_mutex_t lock;
static long count, ticks;
static _Thread_local time_t last_second;

static void tick(union sigval unused) {
    FILE *file = fopen("/data/ticks", "w");
    assert(file);
    fprintf(file, "%ld\n", ++ticks);
    fclose(file);
}

static void *serve(void *argument) {
    int client = (long)argument;
    FILE *requests = fdopen(client, "r");
    char line[256];
    while (fgets(line, sizeof line, requests)) {
        if (strcmp(line, "\r\n") != 0) continue;
        struct timespec now;
        assert(clock_gettime(CLOCK_MONOTONIC, &now) == 0 && now.tv_sec >= last_second);
        last_second = now.tv_sec;
        assert(pthread_mutex_lock(&lock) == 0);
        dprintf(client, "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n%10ld", ++count);
        assert(pthread_mutex_unlock(&lock) == 0);
    }
    fclose(requests);
    return NULL;
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    pthread_mutexattr_t robust;
    pthread_mutexattr_init(&robust);
    pthread_mutexattr_setrobust(&robust, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&lock, &robust);

    timer_t timer;
    struct sigevent call = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = tick};
    struct itimerspec every = {.it_interval.tv_nsec = 200000000, .it_value.tv_nsec = 200000000};
    assert(timer_create(CLOCK_MONOTONIC, &call, &timer) == 0 && timer_settime(timer, 0, &every, NULL) == 0);

    int server = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    assert(bind(server, (struct sockaddr *)&address, sizeof address) == 0 && listen(server, 16) == 0);
    for (;;) {
        pthread_t thread;
        long client = accept(server, NULL, NULL);
        assert(client >= 0 && pthread_create(&thread, NULL, serve, (void *)client) == 0);
        pthread_detach(thread);
    }
}
