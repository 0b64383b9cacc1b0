// The read helper: the system interfaces that Node lacks, for small transfers of files and for NBD's sockets.
// `../reads/read-helper.ts` documents the functions. All policy, and every fallback, is in TypeScript.
//
// The state is static and has no locks, so only the main thread may open a lane.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

// ---- The parts of Node-API and libuv that are used. A Node from npm or Debian has no headers. ----

typedef struct napi_env__* napi_env;
typedef struct napi_value__* napi_value;
typedef struct napi_ref__* napi_ref;
typedef struct napi_callback_info__* napi_callback_info;
typedef struct napi_handle_scope__* napi_handle_scope;
typedef struct napi_async_context__* napi_async_context;
typedef napi_value (*napi_callback)(napi_env, napi_callback_info);
typedef struct uv_loop_s uv_loop_t;
typedef struct uv_poll_s uv_poll_t;
enum { NAPI_UINT8_ARRAY = 1, NAPI_INT32_ARRAY = 5, UV_POLL = 8, UV_READABLE = 1 };

// Each Node-API function returns 0 on success.
int napi_get_cb_info(napi_env, napi_callback_info, size_t* count, napi_value* values, napi_value* self, void** data);
int napi_get_value_int64(napi_env, napi_value, int64_t* result);
int napi_get_typedarray_info(napi_env, napi_value, int* type, size_t* length, void** data, napi_value*, size_t*);
int napi_create_int32(napi_env, int32_t value, napi_value* result);
int napi_create_function(napi_env, const char* name, size_t length, napi_callback, void* data, napi_value* result);
int napi_set_named_property(napi_env, napi_value object, const char* name, napi_value value);
int napi_create_reference(napi_env, napi_value, uint32_t count, napi_ref* result);
int napi_get_reference_value(napi_env, napi_ref, napi_value* result);
int napi_open_handle_scope(napi_env, napi_handle_scope* result);
int napi_close_handle_scope(napi_env, napi_handle_scope);
int napi_make_callback(napi_env, napi_async_context, napi_value self, napi_value function, size_t count,
                       const napi_value* arguments, napi_value* result);
int napi_is_exception_pending(napi_env, bool* result);
int napi_get_and_clear_last_exception(napi_env, napi_value* result);
int napi_fatal_exception(napi_env, napi_value error);
int napi_get_uv_event_loop(napi_env, uv_loop_t** loop);
size_t uv_handle_size(int type);
int uv_poll_init(uv_loop_t*, uv_poll_t*, int fd);
int uv_poll_start(uv_poll_t*, int events, void (*ready)(uv_poll_t*, int status, int events));
int uv_poll_stop(uv_poll_t*);
int uv_is_active(const void* handle);
void uv_handle_set_data(void* handle, void* data);
void* uv_handle_get_data(const void* handle);
void uv_ref(void* handle);
void uv_unref(void* handle);

// Linux 6.1 added these flags. The build host may have older headers than the kernel that runs the helper.
#ifndef IORING_SETUP_DEFER_TASKRUN
#define IORING_SETUP_SINGLE_ISSUER (1U << 12)
#define IORING_SETUP_DEFER_TASKRUN (1U << 13)
#endif

// Linux 6.5 added this call. It has one number on all architectures that Node supports.
enum { CACHESTAT = 451 };

// ---- Arguments ----

struct transfer {
  int fd;
  struct iovec bytes;
  int64_t position;
  int32_t slot;
};

static napi_value to_number(napi_env env, int32_t value) {
  napi_value result = NULL;
  napi_create_int32(env, value, &result);
  return result;
}

// Parses (fd, array, offset, length, position). Returns false unless the range lies within the array.
static bool parse_transfer(napi_env env, const napi_value* values, struct transfer* transfer) {
  int64_t fd, offset, length;
  int type;
  size_t size;
  void* bytes;
  if (napi_get_value_int64(env, values[0], &fd) ||
      napi_get_typedarray_info(env, values[1], &type, &size, &bytes, NULL, NULL) ||
      napi_get_value_int64(env, values[2], &offset) || napi_get_value_int64(env, values[3], &length) ||
      napi_get_value_int64(env, values[4], &transfer->position))
    return false;
  if (type != NAPI_UINT8_ARRAY || fd < 0 || fd > INT32_MAX || transfer->position < 0) return false;
  if (offset < 0 || length < 0 || length > INT32_MAX || (uint64_t)offset + (uint64_t)length > size) return false;
  transfer->fd = (int)fd;
  transfer->bytes = (struct iovec){(char*)bytes + offset, (size_t)length};
  return true;
}

// ---- Reads from the page cache ----

static napi_value skip_access_times(napi_env env, napi_callback_info info) {
  napi_value value;
  size_t count = 1;
  int64_t fd;
  if (napi_get_cb_info(env, info, &count, &value, NULL, NULL) || napi_get_value_int64(env, value, &fd))
    return to_number(env, -EINVAL);
  int flags = fcntl((int)fd, F_GETFL);
  return to_number(env, flags < 0 || fcntl((int)fd, F_SETFL, flags | O_NOATIME) < 0 ? -errno : 0);
}

static napi_value is_cached(napi_env env, napi_callback_info info) {
  napi_value values[3];
  size_t count = 3;
  int64_t fd, length, position;
  if (napi_get_cb_info(env, info, &count, values, NULL, NULL) || napi_get_value_int64(env, values[0], &fd) ||
      napi_get_value_int64(env, values[1], &length) || napi_get_value_int64(env, values[2], &position) ||
      length <= 0 || position < 0)
    return to_number(env, -EINVAL);
  // The first counter is that of the cached pages.
  uint64_t range[2] = {(uint64_t)position, (uint64_t)length}, counters[5], page = (uint64_t)getpagesize();
  if (syscall(CACHESTAT, (int)fd, range, counters, 0) < 0) return to_number(env, -errno);
  return to_number(env, counters[0] > (range[0] + range[1] - 1) / page - range[0] / page);
}

static napi_value read_cached(napi_env env, napi_callback_info info) {
  napi_value values[5];
  size_t count = 5;
  struct transfer read;
  if (napi_get_cb_info(env, info, &count, values, NULL, NULL) || !parse_transfer(env, values, &read))
    return to_number(env, -EINVAL);
  ssize_t result = preadv2(read.fd, &read.bytes, 1, read.position, RWF_NOWAIT);
  return to_number(env, result < 0 ? -errno : (int32_t)result);
}

// ---- Lanes ----
//
// A lane is a thread that makes system calls for the event loop, so that only the thread waits for a disk. It runs in
// *rounds*. Waking another core costs more than a small transfer, so the event loop keeps the thread on its own core,
// and yields to it. Most rounds have ended when the yield returns. The end of any other signals `event_fd`.

struct completion {
  int32_t slot, result;
};

struct lane {
  // These run on the thread. `prepare` returns 0 or a negative errno.
  int (*prepare)(struct lane*);
  void (*run_round)(struct lane*);
  // Null until the lane is open.
  napi_env env;
  pthread_t thread;
  sem_t work, prepared;
  int cpu, status, event_fd;
  uv_poll_t* poll;
  // A level-triggered source of rounds, or null. It would keep the event loop spinning while a round waits.
  uv_poll_t* idle_poll;
  // Two circular queues with `entries` places. `queued - reported` never exceeds that, so neither can overflow.
  unsigned entries;
  struct transfer* transfers;
  struct completion* completions;
  // Written by the event loop. All counters wrap around.
  _Atomic unsigned queued, requested_rounds;
  _Atomic bool is_yielding;
  unsigned reported;
  // Written by the thread.
  _Atomic unsigned completed, ended_rounds;
  unsigned started;
  // The array of JavaScript.
  struct completion* results;
  napi_ref results_reference, callback;
};

enum { MAX_YIELDS = 3 };

static void* run_lane(void* argument) {
  struct lane* lane = argument;
  lane->status = lane->prepare == NULL ? 0 : lane->prepare(lane);
  sem_post(&lane->prepared);
  while (lane->status == 0) {
    sem_wait(&lane->work);
    unsigned round = lane->requested_rounds;
    if (round == lane->ended_rounds) continue;
    lane->run_round(lane);
    lane->ended_rounds = round;
    if (!lane->is_yielding) eventfd_write(lane->event_fd, 1);
  }
  return NULL;
}

static const struct transfer* start_transfer(struct lane* lane) {
  return &lane->transfers[lane->started++ & (lane->entries - 1)];
}

static void complete(struct lane* lane, int32_t slot, int32_t result) {
  lane->completions[lane->completed & (lane->entries - 1)] = (struct completion){slot, result};
  lane->completed++;
}

static bool is_idle(const struct lane* lane) { return lane->ended_rounds == lane->requested_rounds; }

// If this fails, the thread stays where it is, which costs only speed.
static void move_to_this_core(struct lane* lane) {
  int cpu = sched_getcpu();
  if (cpu < 0 || cpu == lane->cpu) return;
  cpu_set_t set;
  CPU_ZERO(&set);
  CPU_SET(cpu, &set);
  pthread_setaffinity_np(lane->thread, sizeof set, &set);
  lane->cpu = cpu;
}

static void request_round(struct lane* lane) {
  // A thread that has not ended its last round is waiting for the disk.
  bool yields = is_idle(lane);
  if (yields) move_to_this_core(lane);
  lane->is_yielding = yields;
  lane->requested_rounds++;
  sem_post(&lane->work);
  for (int count = 0; yields && count < MAX_YIELDS && !is_idle(lane); count++) sched_yield();
  // The caller collects afterwards, so it finds each round that has not signaled.
  lane->is_yielding = false;
}

static void round_due(uv_poll_t* poll, int status, int events);

// Moves the completions to `results`, and returns their number.
static unsigned collect(struct lane* lane) {
  if (lane->idle_poll != NULL && is_idle(lane) != uv_is_active(lane->idle_poll)) {
    if (uv_is_active(lane->idle_poll)) uv_poll_stop(lane->idle_poll);
    else uv_poll_start(lane->idle_poll, UV_READABLE, round_due);
  }
  unsigned count = lane->completed - lane->reported;
  for (unsigned at = 0; at < count; at++) lane->results[at] = lane->completions[lane->reported++ & (lane->entries - 1)];
  if (lane->reported == lane->queued) uv_unref(lane->poll);
  return count;
}

// Passes the completions to JavaScript, from a callback of the event loop.
static void report(struct lane* lane) {
  unsigned count = collect(lane);
  if (count == 0) return;
  napi_env env = lane->env;
  napi_handle_scope scope;
  napi_value callback, error;
  bool has_thrown = false;
  napi_open_handle_scope(env, &scope);
  napi_value argument = to_number(env, (int32_t)count);
  napi_get_reference_value(env, lane->callback, &callback);
  napi_make_callback(env, NULL, callback, callback, 1, &argument, NULL);
  napi_is_exception_pending(env, &has_thrown);
  if (has_thrown && !napi_get_and_clear_last_exception(env, &error)) napi_fatal_exception(env, error);
  napi_close_handle_scope(env, scope);
}

static void round_ended(uv_poll_t* poll, int status, int events) {
  (void)status, (void)events;
  struct lane* lane = uv_handle_get_data(poll);
  // Reset first, so that a later round signals again.
  eventfd_t signals;
  eventfd_read(lane->event_fd, &signals);
  report(lane);
}

// Returns null on failure. The handle does not keep the process running.
static uv_poll_t* start_poll(napi_env env, struct lane* lane, int fd, void (*ready)(uv_poll_t*, int, int)) {
  uv_poll_t* poll = calloc(1, uv_handle_size(UV_POLL));
  uv_loop_t* loop;
  if (poll == NULL || napi_get_uv_event_loop(env, &loop) || uv_poll_init(loop, poll, fd)) {
    free(poll);
    return NULL;
  }
  uv_handle_set_data(poll, lane);
  uv_poll_start(poll, UV_READABLE, ready);
  uv_unref(poll);
  return poll;
}

// Returns 0 or a negative errno. The thread must receive no signals, which belong to the event loop.
static int start_thread(struct lane* lane) {
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  int error = pthread_create(&lane->thread, NULL, run_lane, lane);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  if (error != 0) return -error;
  while (sem_wait(&lane->prepared) < 0) continue;
  return lane->status;
}

// Parses (results, callback). Returns 0 or a negative errno. A process has one attempt, so a failure frees nothing.
static int open_lane(napi_env env, napi_callback_info info, struct lane* lane) {
  napi_value values[2];
  size_t count = 2, length;
  int type;
  void* results;
  if (lane->entries != 0) return -EBUSY;
  if (napi_get_cb_info(env, info, &count, values, NULL, NULL) ||
      napi_get_typedarray_info(env, values[0], &type, &length, &results, NULL, NULL) || type != NAPI_INT32_ARRAY ||
      length < 2 || (length & (length - 1)) != 0 ||
      napi_create_reference(env, values[0], 1, &lane->results_reference) ||
      napi_create_reference(env, values[1], 1, &lane->callback))
    return -EINVAL;
  lane->entries = (unsigned)(length / 2);
  lane->results = results;
  lane->cpu = -1;
  lane->transfers = calloc(lane->entries, sizeof *lane->transfers);
  lane->completions = calloc(lane->entries, sizeof *lane->completions);
  lane->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (lane->transfers == NULL || lane->completions == NULL || lane->event_fd < 0 || sem_init(&lane->work, 0, 0) < 0 ||
      sem_init(&lane->prepared, 0, 0) < 0)
    return -errno;
  lane->poll = start_poll(env, lane, lane->event_fd, round_ended);
  int status = lane->poll == NULL ? -ENOMEM : start_thread(lane);
  if (status == 0) lane->env = env;
  return status;
}

static void enqueue(struct lane* lane, struct transfer transfer) {
  if (lane->queued == lane->reported) uv_ref(lane->poll);
  lane->transfers[lane->queued & (lane->entries - 1)] = transfer;
  lane->queued++;
}

// The lane of these two functions is their data.
static napi_value queue_transfer(napi_env env, napi_callback_info info) {
  napi_value values[6];
  size_t count = 6;
  void* data;
  struct transfer transfer;
  int64_t slot;
  if (napi_get_cb_info(env, info, &count, values, NULL, &data) || !parse_transfer(env, values, &transfer) ||
      napi_get_value_int64(env, values[5], &slot) || ((struct lane*)data)->env != env)
    return to_number(env, -EINVAL);
  struct lane* lane = data;
  if (lane->queued - lane->reported == lane->entries) return to_number(env, -EBUSY);
  transfer.slot = (int32_t)slot;
  enqueue(lane, transfer);
  return to_number(env, 0);
}

static napi_value submit_transfers(napi_env env, napi_callback_info info) {
  void* data;
  if (napi_get_cb_info(env, info, NULL, NULL, NULL, &data) || ((struct lane*)data)->env != env)
    return to_number(env, 0);
  request_round(data);
  return to_number(env, (int32_t)collect(data));
}

// ---- The lane for writes ----

static void write_queued(struct lane* lane) {
  for (unsigned end = lane->queued; lane->started != end;) {
    const struct transfer* write = start_transfer(lane);
    ssize_t result = pwrite(write->fd, write->bytes.iov_base, write->bytes.iov_len, write->position);
    complete(lane, write->slot, result < 0 ? -errno : (int32_t)result);
  }
}

static struct lane writes = {.run_round = write_queued};

static napi_value open_writer(napi_env env, napi_callback_info info) {
  return to_number(env, open_lane(env, info, &writes));
}

// ---- The lane for one sync at a time ----

static void sync_queued(struct lane* lane) {
  int fd = start_transfer(lane)->fd;
  complete(lane, 0, TEMP_FAILURE_RETRY(fdatasync(fd)) < 0 ? -errno : 0);
}

static struct lane syncs = {.run_round = sync_queued};

static napi_value open_syncer(napi_env env, napi_callback_info info) {
  return to_number(env, open_lane(env, info, &syncs));
}

static napi_value start_sync(napi_env env, napi_callback_info info) {
  napi_value value;
  size_t count = 1;
  int64_t fd;
  if (napi_get_cb_info(env, info, &count, &value, NULL, NULL) || napi_get_value_int64(env, value, &fd) || fd < 0 ||
      fd > INT32_MAX || syncs.env != env)
    return to_number(env, -EINVAL);
  if (syncs.queued != syncs.reported) return to_number(env, -EBUSY);
  enqueue(&syncs, (struct transfer){.fd = (int)fd});
  request_round(&syncs);
  return to_number(env, (int32_t)collect(&syncs));
}

// ---- The lane for reads, with an io_uring ----
//
// The kernel starts a read on the submitting thread, where it may wait for an extent block, for the journal (to update
// the access time), or for the disk's queue. So only the lane's thread enters the ring.

static struct {
  int fd;
  // Signaled when a read is ready to complete.
  int event_fd;
  unsigned *sq_head, *sq_tail, *cq_head, *cq_tail;
  unsigned cq_mask;
  struct io_uring_sqe* sqes;
  struct io_uring_cqe* cqes;
} ring;

static int prepare_ring(struct lane* lane) {
  // With DEFER_TASKRUN the kernel completes reads only in `exchange`, so they complete in batches.
  struct io_uring_params params = {.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN};
  ring.fd = (int)syscall(SYS_io_uring_setup, lane->entries, &params);
  if (ring.fd < 0) return -errno;
  // Both queues share one mapping, which ends with the array of submission indexes.
  size_t queue_bytes = params.sq_off.array + params.sq_entries * sizeof(unsigned);
  size_t sqe_bytes = params.sq_entries * sizeof(struct io_uring_sqe);
  char* queues = mmap(NULL, queue_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd, IORING_OFF_SQ_RING);
  ring.sqes = mmap(NULL, sqe_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd, IORING_OFF_SQES);
  ring.event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (queues == MAP_FAILED || ring.sqes == MAP_FAILED || ring.event_fd < 0 ||
      syscall(SYS_io_uring_register, ring.fd, IORING_REGISTER_EVENTFD, &ring.event_fd, 1) < 0 ||
      syscall(SYS_io_uring_enter, ring.fd, 0, 0, IORING_ENTER_GETEVENTS, NULL, 0) < 0)
    return -errno;
  ring.sq_head = (unsigned*)(queues + params.sq_off.head);
  ring.sq_tail = (unsigned*)(queues + params.sq_off.tail);
  ring.cq_head = (unsigned*)(queues + params.cq_off.head);
  ring.cq_tail = (unsigned*)(queues + params.cq_off.tail);
  ring.cq_mask = params.cq_entries - 1;
  ring.cqes = (struct io_uring_cqe*)(queues + params.cq_off.cqes);
  for (unsigned index = 0; index < lane->entries; index++) ((unsigned*)(queues + params.sq_off.array))[index] = index;
  return 0;
}

// Submits the queued reads and takes the completed ones.
static void exchange(struct lane* lane) {
  for (unsigned end = lane->queued; lane->started != end;) {
    const struct transfer* read = start_transfer(lane);
    ring.sqes[(*ring.sq_tail)++ & (lane->entries - 1)] = (struct io_uring_sqe){
        .opcode = IORING_OP_READ,
        .fd = read->fd,
        .off = (uint64_t)read->position,
        .addr = (uintptr_t)read->bytes.iov_base,
        .len = (uint32_t)read->bytes.iov_len,
        .user_data = (uint64_t)read->slot,
    };
  }
  // A failed call may leave completions behind for which the kernel has already signaled.
  if (syscall(SYS_io_uring_enter, ring.fd, *ring.sq_tail - *ring.sq_head, 0, IORING_ENTER_GETEVENTS, NULL, 0) < 0)
    eventfd_write(ring.event_fd, 1);
  // The kernel reads the submission queue only during that call, so the entries that it left can be withdrawn.
  while (*ring.sq_tail != *ring.sq_head)
    complete(lane, (int32_t)ring.sqes[--*ring.sq_tail & (lane->entries - 1)].user_data, -EAGAIN);
  unsigned head = *ring.cq_head;
  for (; head != __atomic_load_n(ring.cq_tail, __ATOMIC_ACQUIRE); head++)
    complete(lane, (int32_t)ring.cqes[head & ring.cq_mask].user_data, ring.cqes[head & ring.cq_mask].res);
  __atomic_store_n(ring.cq_head, head, __ATOMIC_RELEASE);
}

static struct lane reads = {.prepare = prepare_ring, .run_round = exchange};

static void round_due(uv_poll_t* source, int status, int events) {
  (void)source, (void)status, (void)events;
  // Reset first, so that a later completion signals again.
  eventfd_t signals;
  eventfd_read(ring.event_fd, &signals);
  // The last round may have taken the completions that were signaled, and a query is cheaper than another one.
  if (reads.queued == reads.reported || poll(&(struct pollfd){.fd = ring.fd, .events = POLLIN}, 1, 0) == 0) return;
  request_round(&reads);
  report(&reads);
}

static napi_value open_ring(napi_env env, napi_callback_info info) {
  int status = open_lane(env, info, &reads);
  if (status < 0) return to_number(env, status);
  // Some kernels omit a signal of the eventfd, and others do not wake those who poll the ring. So both are polled.
  reads.idle_poll = start_poll(env, &reads, ring.fd, round_due);
  return to_number(env, start_poll(env, &reads, ring.event_fd, round_due) == NULL ? -ENOMEM : 0);
}

// ---- The peer of a Unix socket ----

static napi_value peer_pid(napi_env env, napi_callback_info info) {
  napi_value value;
  size_t count = 1;
  int64_t fd;
  struct ucred peer;
  socklen_t length = sizeof peer;
  if (napi_get_cb_info(env, info, &count, &value, NULL, NULL) || napi_get_value_int64(env, value, &fd))
    return to_number(env, -EINVAL);
  return to_number(env, getsockopt((int)fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) < 0 ? -errno : peer.pid);
}

static void export_function(napi_env env, napi_value exports, const char* name, napi_callback callback, void* data) {
  napi_value function;
  if (!napi_create_function(env, name, SIZE_MAX, callback, data, &function))
    napi_set_named_property(env, exports, name, function);
}

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  export_function(env, exports, "skipAccessTimes", skip_access_times, NULL);
  export_function(env, exports, "isCached", is_cached, NULL);
  export_function(env, exports, "readCached", read_cached, NULL);
  export_function(env, exports, "openRing", open_ring, NULL);
  export_function(env, exports, "queueRead", queue_transfer, &reads);
  export_function(env, exports, "submitReads", submit_transfers, &reads);
  export_function(env, exports, "openWriter", open_writer, NULL);
  export_function(env, exports, "queueWrite", queue_transfer, &writes);
  export_function(env, exports, "submitWrites", submit_transfers, &writes);
  export_function(env, exports, "openSyncer", open_syncer, NULL);
  export_function(env, exports, "startSync", start_sync, NULL);
  export_function(env, exports, "peerPid", peer_pid, NULL);
  return exports;
}
