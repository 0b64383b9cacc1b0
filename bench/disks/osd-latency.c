/*
 * A library for LD_PRELOAD that adds network latency to a Ceph OSD. Unlike netem it needs no kernel module, and unlike
 * a proxy it copies no data.
 *
 * Bytes that arrive on an accepted TCP connection stay in the socket until they are due. Until then read(2) fails with
 * EAGAIN, and afterwards epoll_wait(2) reports the socket again. This relies on two properties of Ceph's messenger:
 * one thread serves each connection, and its polling is edge-triggered.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define MAX_DESCRIPTORS 4096
#define MAX_ARRIVALS 1024
#define US_PER_SECOND 1000000

/* The content of the file that OSD_LATENCY_FILE names. The benchmark writes the first field and reads the second. */
static struct {
  _Atomic uint32_t latency_us, delayed_arrivals;
} *control;

/* Indexed by descriptor. The byte counts are positions in the incoming stream. */
static struct connection {
  /* Distinguishes the uses of a descriptor. It is 0 for anything but an accepted connection. */
  int64_t accepted_us;
  int64_t read_bytes, due_bytes, arrived_bytes;
} connections[MAX_DESCRIPTORS];

/* A ring of this thread's delayed arrivals, oldest first. */
static __thread struct arrival {
  int fd;
  int64_t accepted_us, due_us, end_bytes;
} arrivals[MAX_ARRIVALS];
static __thread unsigned head, tail;

__attribute__((constructor)) static void map_control_file(void) {
  const char *path = getenv("OSD_LATENCY_FILE");
  if (path == NULL) errx(1, "OSD_LATENCY_FILE must be set");
  int fd = open(path, O_RDWR);
  control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (control == MAP_FAILED) err(1, "mapping %s", path);
  close(fd);
  /* The default slack would add 50 microseconds to each delay. */
  prctl(PR_SET_TIMERSLACK, 1000);
}

static int64_t now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * US_PER_SECOND + now.tv_nsec / 1000;
}

static struct connection *find_connection(int fd) {
  return fd >= 0 && fd < MAX_DESCRIPTORS && connections[fd].accepted_us != 0 ? &connections[fd] : NULL;
}

int accept4(int listener, struct sockaddr *address, socklen_t *length, int flags) {
  int fd = syscall(SYS_accept4, listener, address, length, flags);
  if (fd < 0 || address == NULL || address->sa_family != AF_INET) return fd;
  if (fd >= MAX_DESCRIPTORS) errx(1, "too many connections to delay");
  connections[fd] = (struct connection){.accepted_us = now_us()};
  return fd;
}

int accept(int listener, struct sockaddr *address, socklen_t *length) { return accept4(listener, address, length, 0); }

int close(int fd) {
  struct connection *connection = find_connection(fd);
  if (connection != NULL) connection->accepted_us = 0;
  return syscall(SYS_close, fd);
}

/* Starts the delay of the bytes that have arrived since the last call. */
static void record_arrival(int fd, struct connection *connection) {
  int unread_bytes = 0;
  ioctl(fd, FIONREAD, &unread_bytes);
  int64_t end_bytes = connection->read_bytes + unread_bytes;
  if (end_bytes <= connection->arrived_bytes) return;
  if (tail - head == MAX_ARRIVALS) errx(1, "too many arrivals to delay");
  connection->arrived_bytes = end_bytes;
  arrivals[tail++ % MAX_ARRIVALS] =
      (struct arrival){fd, connection->accepted_us, now_us() + control->latency_us, end_bytes};
  control->delayed_arrivals++;
}

ssize_t read(int fd, void *into, size_t length) {
  struct connection *connection = find_connection(fd);
  if (connection == NULL) return syscall(SYS_read, fd, into, length);
  if (control->latency_us > 0) {
    int64_t readable_bytes = connection->due_bytes - connection->read_bytes;
    if (readable_bytes <= 0) {
      /* Errors and the end of the stream are not delayed. */
      char byte;
      ssize_t peeked = recv(fd, &byte, 1, MSG_PEEK);
      if (peeked <= 0) return peeked;
      record_arrival(fd, connection);
      errno = EAGAIN;
      return -1;
    }
    if (length > (size_t)readable_bytes) length = readable_bytes;
  }
  ssize_t count = syscall(SYS_read, fd, into, length);
  if (count > 0) connection->read_bytes += count;
  return count;
}

/* Adds an event for each connection with bytes that have become due, and returns the new number of events. */
static int add_due_events(struct epoll_event *events, int count, int capacity) {
  for (int64_t time_us = now_us(); head != tail && count < capacity; head++) {
    struct arrival *arrival = &arrivals[head % MAX_ARRIVALS];
    if (arrival->due_us > time_us) break;
    if (connections[arrival->fd].accepted_us != arrival->accepted_us) continue;
    connections[arrival->fd].due_bytes = arrival->end_bytes;
    int index = 0;
    while (index < count && events[index].data.fd != arrival->fd) index++;
    if (index == count) events[count++] = (struct epoll_event){.data.fd = arrival->fd};
    events[index].events |= EPOLLIN;
  }
  return count;
}

int epoll_wait(int poller, struct epoll_event *events, int capacity, int timeout_ms) {
  if (head == tail) return epoll_pwait(poller, events, capacity, timeout_ms, NULL);
  int64_t wait_us = arrivals[head % MAX_ARRIVALS].due_us - now_us();
  if (wait_us < 0) wait_us = 0;
  if (timeout_ms >= 0 && wait_us > timeout_ms * 1000LL) wait_us = timeout_ms * 1000LL;
  struct timespec timeout = {wait_us / US_PER_SECOND, wait_us % US_PER_SECOND * 1000};
  int count = epoll_pwait2(poller, events, capacity, &timeout, NULL);
  if (count < 0 && errno == ENOSYS) errx(1, "the delay needs Linux 5.11 or later");
  return count < 0 ? count : add_due_events(events, count, capacity);
}
