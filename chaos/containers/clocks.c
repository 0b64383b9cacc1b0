/*
 * The clocks of a host, for programs that load this: all but the wall clock run fast or slow from CLOCK_BASE on, by CLOCK_RATE, and the same for all of them. The
 * wall clock jumps every few seconds, to at most CLOCK_JUMP seconds before or behind the right time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define JUMP_EVERY (7 * SECOND)

static long long base, jump;
static double rate;

static long long real(clockid_t clock) {
  struct timespec now;
  syscall(SYS_clock_gettime, clock, &now);
  return now.tv_sec * SECOND + now.tv_nsec;
}

static long long wall(void) {
  /* A number that looks like chance, and is the same in all programs of the host. */
  unsigned long long step = (real(CLOCK_MONOTONIC) - base) / JUMP_EVERY + (long long)(rate * 1e6);
  unsigned long long drawn = step * 0x9e3779b97f4a7c15ULL;
  return real(CLOCK_REALTIME) + (jump == 0 ? 0 : (long long)((drawn >> 20) % (2 * jump)) - jump) * SECOND;
}

static long long shown(clockid_t clock) {
  if (rate == 0) {
    base = atoll(getenv("CLOCK_BASE"));
    jump = atoll(getenv("CLOCK_JUMP"));
    rate = atof(getenv("CLOCK_RATE"));
  }
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) return wall();
  if (clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID) return real(clock);
  return base + (long long)((real(clock) - base) * rate);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  long long ns = shown(clock);
  now->tv_sec = ns / SECOND;
  now->tv_nsec = ns % SECOND;
  return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  long long ns = shown(CLOCK_REALTIME);
  (void)zone;
  now->tv_sec = ns / SECOND;
  now->tv_usec = ns % SECOND / 1000;
  return 0;
}

time_t time(time_t *now) {
  time_t seconds = shown(CLOCK_REALTIME) / SECOND;
  if (now != NULL) *now = seconds;
  return seconds;
}

/* The kernel takes a deadline by its own clocks. Left as it is, it would be over at once on a slow host, and the timers of librados would spin. */
int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *deadline) {
  typeof(pthread_cond_clockwait) *wait = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
  __int128 ns = (__int128)deadline->tv_sec * SECOND + deadline->tv_nsec - shown(clock) + real(clock);
  struct timespec by_kernel = {.tv_sec = ns / SECOND, .tv_nsec = ns % SECOND};
  return wait(condition, mutex, clock, ns < 0 ? deadline : &by_kernel);
}

/* A condition does not tell its clock, but no host has been up for half as long as the wall clock has run. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  return pthread_cond_clockwait(condition, mutex, deadline->tv_sec > time(NULL) / 2 ? CLOCK_REALTIME : CLOCK_MONOTONIC, deadline);
}
