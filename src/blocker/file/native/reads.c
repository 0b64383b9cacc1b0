// The read helper: the system interfaces that Node lacks, two for the file store's reads and one for NBD's sockets.
// `../reads/read-helper.ts` documents the functions. All policy, and every fallback, is in TypeScript.
//
// The state is static and has no locks, so only the main thread may open the ring.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/io_uring.h>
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
void uv_ref(void* handle);
void uv_unref(void* handle);

// Linux 6.1 added these flags. The build host may have older headers than the kernel that runs the helper.
#ifndef IORING_SETUP_DEFER_TASKRUN
#define IORING_SETUP_SINGLE_ISSUER (1U << 12)
#define IORING_SETUP_DEFER_TASKRUN (1U << 13)
#endif

// ---- Arguments ----

struct read {
  int fd;
  struct iovec into;
  int64_t position;
};

static napi_value to_number(napi_env env, int32_t value) {
  napi_value result = NULL;
  napi_create_int32(env, value, &result);
  return result;
}

// Parses (fd, into, offset, length, position). Returns false unless the range lies within `into`.
static bool parse_read(napi_env env, const napi_value* values, struct read* read) {
  int64_t fd, offset, length;
  int type;
  size_t size;
  void* bytes;
  if (napi_get_value_int64(env, values[0], &fd) ||
      napi_get_typedarray_info(env, values[1], &type, &size, &bytes, NULL, NULL) ||
      napi_get_value_int64(env, values[2], &offset) || napi_get_value_int64(env, values[3], &length) ||
      napi_get_value_int64(env, values[4], &read->position))
    return false;
  if (type != NAPI_UINT8_ARRAY || fd < 0 || fd > INT32_MAX || read->position < 0) return false;
  if (offset < 0 || length < 0 || length > INT32_MAX || (uint64_t)offset + (uint64_t)length > size) return false;
  read->fd = (int)fd;
  read->into = (struct iovec){(char*)bytes + offset, (size_t)length};
  return true;
}

// ---- Reads from the page cache ----

static napi_value read_cached(napi_env env, napi_callback_info info) {
  napi_value values[5];
  size_t count = 5;
  struct read read;
  if (napi_get_cb_info(env, info, &count, values, NULL, NULL) || !parse_read(env, values, &read))
    return to_number(env, -EINVAL);
  ssize_t result = preadv2(read.fd, &read.into, 1, read.position, RWF_NOWAIT);
  return to_number(env, result < 0 ? -errno : (int32_t)result);
}

// ---- Reads through io_uring ----

static struct {
  // Null until the ring is open.
  napi_env env;
  int fd;
  // Signaled when a read is ready to complete.
  int event_fd;
  uv_poll_t* poll;
  unsigned entries;
  // The number of reads that are queued or submitted, and not yet reported. It never exceeds `entries`, so neither the
  // queues nor `results` can overflow.
  unsigned in_flight;
  unsigned *sq_head, *sq_tail, *cq_head, *cq_tail;
  unsigned cq_mask;
  struct io_uring_sqe* sqes;
  struct io_uring_cqe* cqes;
  int32_t* results;
  napi_ref results_reference, completed;
} ring;

// Maps the queues of `ring.fd`, and registers `ring.event_fd`. Returns 0 or a negative errno.
static int attach_ring(napi_env env, const struct io_uring_params* params) {
  // Both queues share one mapping, which ends with the array of submission indexes.
  size_t queue_bytes = params->sq_off.array + params->sq_entries * sizeof(unsigned);
  size_t sqe_bytes = params->sq_entries * sizeof(struct io_uring_sqe);
  char* queues = mmap(NULL, queue_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd, IORING_OFF_SQ_RING);
  ring.sqes = mmap(NULL, sqe_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, ring.fd, IORING_OFF_SQES);
  ring.poll = calloc(1, uv_handle_size(UV_POLL));
  uv_loop_t* loop;
  if (queues == MAP_FAILED || ring.sqes == MAP_FAILED || ring.poll == NULL ||
      syscall(SYS_io_uring_register, ring.fd, IORING_REGISTER_EVENTFD, &ring.event_fd, 1) < 0 ||
      syscall(SYS_io_uring_enter, ring.fd, 0, 0, IORING_ENTER_GETEVENTS, NULL, 0) < 0 ||
      napi_get_uv_event_loop(env, &loop) || uv_poll_init(loop, ring.poll, ring.event_fd)) {
    int error = errno == 0 ? EINVAL : errno;
    if (queues != MAP_FAILED) munmap(queues, queue_bytes);
    if (ring.sqes != MAP_FAILED) munmap(ring.sqes, sqe_bytes);
    free(ring.poll);
    return -error;
  }
  ring.entries = params->sq_entries;
  ring.sq_head = (unsigned*)(queues + params->sq_off.head);
  ring.sq_tail = (unsigned*)(queues + params->sq_off.tail);
  ring.cq_head = (unsigned*)(queues + params->cq_off.head);
  ring.cq_tail = (unsigned*)(queues + params->cq_off.tail);
  ring.cq_mask = params->cq_entries - 1;
  ring.cqes = (struct io_uring_cqe*)(queues + params->cq_off.cqes);
  for (unsigned index = 0; index < ring.entries; index++) ((unsigned*)(queues + params->sq_off.array))[index] = index;
  return 0;
}

static void add_result(unsigned* count, uint64_t slot, int32_t result) {
  ring.results[2 * *count] = (int32_t)slot;
  ring.results[2 * *count + 1] = result;
  ++*count;
}

// Submits the queued reads and collects the completed ones. Returns the number of pairs in `ring.results`.
static unsigned exchange(void) {
  unsigned count = 0;
  // A failed call may leave completions behind for which the kernel has already signaled.
  if (syscall(SYS_io_uring_enter, ring.fd, *ring.sq_tail - *ring.sq_head, 0, IORING_ENTER_GETEVENTS, NULL, 0) < 0)
    eventfd_write(ring.event_fd, 1);
  // The kernel reads the submission queue only during that call, so the entries that it left can be withdrawn.
  while (*ring.sq_tail != *ring.sq_head)
    add_result(&count, ring.sqes[--*ring.sq_tail & (ring.entries - 1)].user_data, -EAGAIN);
  unsigned head = *ring.cq_head;
  for (; head != __atomic_load_n(ring.cq_tail, __ATOMIC_ACQUIRE); head++)
    add_result(&count, ring.cqes[head & ring.cq_mask].user_data, ring.cqes[head & ring.cq_mask].res);
  __atomic_store_n(ring.cq_head, head, __ATOMIC_RELEASE);
  ring.in_flight -= count;
  if (ring.in_flight == 0) uv_unref(ring.poll);
  return count;
}

static void ring_ready(uv_poll_t* poll, int status, int events) {
  (void)poll, (void)status, (void)events;
  // Reset first, so that a later completion signals again.
  eventfd_t signals;
  eventfd_read(ring.event_fd, &signals);
  if (ring.in_flight == 0) return;
  unsigned count = exchange();
  if (count == 0) return;
  napi_env env = ring.env;
  napi_handle_scope scope;
  napi_value completed, error;
  bool has_thrown = false;
  napi_open_handle_scope(env, &scope);
  napi_value argument = to_number(env, (int32_t)count);
  napi_get_reference_value(env, ring.completed, &completed);
  napi_make_callback(env, NULL, completed, completed, 1, &argument, NULL);
  napi_is_exception_pending(env, &has_thrown);
  if (has_thrown && !napi_get_and_clear_last_exception(env, &error)) napi_fatal_exception(env, error);
  napi_close_handle_scope(env, scope);
}

// Some kernels omit a signal of the eventfd, and others do not wake those who poll the ring. So both are polled.
static void poll_ring_too(napi_env env) {
  uv_poll_t* poll = calloc(1, uv_handle_size(UV_POLL));
  uv_loop_t* loop;
  if (poll == NULL || napi_get_uv_event_loop(env, &loop) || uv_poll_init(loop, poll, ring.fd)) {
    free(poll);
    return;
  }
  uv_poll_start(poll, UV_READABLE, ring_ready);
  uv_unref(poll);
}

static napi_value open_ring(napi_env env, napi_callback_info info) {
  napi_value values[2];
  size_t count = 2, length;
  int type;
  void* results;
  if (ring.env != NULL) return to_number(env, -EBUSY);
  if (napi_get_cb_info(env, info, &count, values, NULL, NULL) ||
      napi_get_typedarray_info(env, values[0], &type, &length, &results, NULL, NULL) || type != NAPI_INT32_ARRAY ||
      length < 2 || (length & (length - 1)) != 0 || napi_create_reference(env, values[0], 1, &ring.results_reference) ||
      napi_create_reference(env, values[1], 1, &ring.completed))
    return to_number(env, -EINVAL);
  // With DEFER_TASKRUN the kernel completes reads only in `exchange`, and interrupts no other call of this thread.
  struct io_uring_params params = {.flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN};
  ring.fd = (int)syscall(SYS_io_uring_setup, (unsigned)(length / 2), &params);
  if (ring.fd < 0) return to_number(env, -errno);
  ring.event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  int result = ring.event_fd < 0 ? -errno : attach_ring(env, &params);
  if (result < 0) {
    if (ring.event_fd >= 0) close(ring.event_fd);
    close(ring.fd);
    return to_number(env, result);
  }
  ring.results = results;
  ring.env = env;
  uv_poll_start(ring.poll, UV_READABLE, ring_ready);
  uv_unref(ring.poll);
  poll_ring_too(env);
  return to_number(env, 0);
}

static napi_value queue_read(napi_env env, napi_callback_info info) {
  napi_value values[6];
  size_t count = 6;
  struct read read;
  int64_t slot;
  if (env != ring.env || napi_get_cb_info(env, info, &count, values, NULL, NULL) || !parse_read(env, values, &read) ||
      napi_get_value_int64(env, values[5], &slot))
    return to_number(env, -EINVAL);
  if (ring.in_flight == ring.entries) return to_number(env, -EBUSY);
  ring.sqes[(*ring.sq_tail)++ & (ring.entries - 1)] = (struct io_uring_sqe){
      .opcode = IORING_OP_READ,
      .fd = read.fd,
      .off = (uint64_t)read.position,
      .addr = (uintptr_t)read.into.iov_base,
      .len = (uint32_t)read.into.iov_len,
      .user_data = (uint64_t)slot,
  };
  if (ring.in_flight++ == 0) uv_ref(ring.poll);
  return to_number(env, 0);
}

static napi_value submit_reads(napi_env env, napi_callback_info info) {
  (void)info;
  return to_number(env, env == ring.env ? (int32_t)exchange() : 0);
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

static void export_function(napi_env env, napi_value exports, const char* name, napi_callback callback) {
  napi_value function;
  if (!napi_create_function(env, name, SIZE_MAX, callback, NULL, &function))
    napi_set_named_property(env, exports, name, function);
}

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  export_function(env, exports, "readCached", read_cached);
  export_function(env, exports, "openRing", open_ring);
  export_function(env, exports, "queueRead", queue_read);
  export_function(env, exports, "submitReads", submit_reads);
  export_function(env, exports, "peerPid", peer_pid);
  return exports;
}
