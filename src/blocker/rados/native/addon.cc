// Binding of librados' asynchronous calls for Node. It knows nothing of volumes: it makes object names out of numbers, puts compound
// operations together, and tells JavaScript what has completed.
//
// Every operation has a slot, a small number that JavaScript gives out. Submitting returns at once; when librados has completed the
// operation, {slot, result} goes into a queue, and one wake-up of the main thread hands over all that has gathered by then. JavaScript runs
// on no other thread. Whatever blocks runs on one of three threads of the cluster's own and completes through the same queue: one is for what
// the OSDs have to answer (listing), one for connecting, looking up pools and shutting down, and one for commands to the monitors.
// Extent maps have no asynchronous call, and use further threads, which start with the first request.
//
// Memory: what is written is copied by librados at submission. What is read goes straight into the caller's memory, which JavaScript keeps
// alive, and does not move or detach, until the slot has completed; there is no time-out that would free it earlier.

#include <dlfcn.h>
#include <rados/librados.h>

#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "node_api_subset.h"

// Only the C++ interface of librados reports the extents of an object without reading its data. The same library exports it, but its header
// is in another package, libradospp-dev.
#if __has_include(<rados/librados.hpp>) && !defined(WITHOUT_LIBRADOSPP)
#include <rados/librados.hpp>
#else
// Without the header, nothing shows that the library has these symbols. They are weak, so that the binding loads anyway.
#define WEAK_IOCTX
namespace librados {
inline namespace v14_2_0 {
class IoCtx {
 public:
  __attribute__((weak, visibility("default"))) IoCtx();
  __attribute__((weak, visibility("default"))) ~IoCtx();
  __attribute__((weak, visibility("default"))) static void from_rados_ioctx_t(rados_ioctx_t pool, IoCtx& into);
  __attribute__((weak, visibility("default"))) int mapext(const std::string& name, uint64_t offset, size_t length,
                                                          std::map<uint64_t, uint64_t>& extents);

 private:
  // The library stores one pointer here. The rest is a margin.
  void* state[8];
};
}  // namespace v14_2_0
}  // namespace librados
#endif

namespace {

// What a mutation consists of; the numbers are repeated in binding.ts.
enum Step : uint32_t {
  STEP_CREATE_EXCLUSIVE = 1,  // fails with EEXIST
  STEP_SUCCEED = 2,           // the stored epoch must be `length`; ENOENT when the object is missing
  STEP_GUARD = 4,             // the stored epoch must not be above the given one; ENOENT when the object is missing
  STEP_STAMP = 8,             // stores the epoch
  STEP_HINT = 16,             // says how large the object will get
  STEP_CUT = 32,              // truncates to `offset` before anything is written
  STEP_WRITE = 64,
  STEP_WRITE_FULL = 128,
  STEP_ZERO = 256,
  STEP_REMOVE = 512,
  STEP_SET_SEGMENTS = 1024,  // stores the data as an attribute
  STEP_EVEN_WHEN_FULL = 2048,
  STEP_SET_SLOTS = 4096,  // stores the data as an attribute
};

// Kinds of names, and the pool that each lies in.
enum Kind : uint32_t {
  KIND_BLOCK = 0,
  KIND_PAGE = 1,
  KIND_HEADER = 2,
  KIND_JOURNAL = 3,
  KIND_SUPERBLOCK = 4,
  KIND_NOTE = 5,
  KIND_COPY = 6,
  KIND_WRITES = 7,
  KIND_CLASSES = 8,
};
// The higher bits of the kind of a block object select a further pool.
constexpr uint32_t POOL_SHIFT = 8;
constexpr uint32_t KIND_MASK = (1 << POOL_SHIFT) - 1;
enum Pool : uint32_t { POOL_MAPS = 0, POOL_BLOCKS = 1 };
enum Attribute : uint32_t { ATTRIBUTE_EPOCH = 0, ATTRIBUTE_SEGMENTS = 1, ATTRIBUTE_SLOTS = 2 };

constexpr const char* EPOCH_ATTRIBUTE = "epoch";
constexpr const char* SEGMENTS_ATTRIBUTE = "segments";
constexpr const char* SLOTS_ATTRIBUTE = "slots";
constexpr const char* KEYS_OBJECT = "keys";
constexpr size_t NAME_BYTES = 48;
constexpr int32_t POOL_IS_GONE = -ENXIO;
constexpr size_t MAX_OBJECT_BYTES = 64 << 20;
constexpr size_t MEASURING_THREADS = 8;
constexpr uint32_t MAX_SLOTS = 1 << 22;

struct Completed {
  uint32_t slot;
  int32_t result;
};

// A thread for calls that block, one after the other.
class Worker {
 public:
  void start() {
    thread = std::thread([this] { run(); });
  }

  void later(std::function<void()> what) {
    std::lock_guard<std::mutex> lock(mutex);
    work.push_back(std::move(what));
    ready.notify_one();
  }

  // After everything has run.
  void end() {
    {
      std::lock_guard<std::mutex> lock(mutex);
      ends = true;
      ready.notify_one();
    }
    thread.join();
  }

 private:
  std::thread thread;
  std::mutex mutex;
  std::condition_variable ready;
  std::deque<std::function<void()>> work;
  bool ends = false;

  void run() {
    std::unique_lock<std::mutex> lock(mutex);
    for (;;) {
      ready.wait(lock, [this] { return ends || !work.empty(); });
      if (work.empty()) return;
      auto next = std::move(work.front());
      work.pop_front();
      lock.unlock();
      next();
      lock.lock();
    }
  }
};

struct Cluster;

// One extent of `readExtents`. librados sets the last two fields.
struct ExtentRead {
  char* into;
  size_t length;
  size_t bytes_read;
  int result;
};

// What librados gives back with a completion. There is one for each slot, and it is the slot's from submission until JavaScript hears of it.
struct Operation {
  Cluster* cluster;
  uint32_t slot;
  rados_completion_t completion;
  rados_ioctx_t pool;
  uint64_t stat_size;
  time_t stat_time;
  bool stat;
  std::unique_ptr<std::vector<ExtentRead>> reads;
};

struct Cluster {
  rados_t rados = nullptr;
  // Only the main thread adds an element, and only `asking` sets one.
  std::deque<std::atomic<rados_ioctx_t>> pools;
  // Replaced by a pool of the same name. Operations may still use them.
  std::vector<rados_ioctx_t> replaced_pools;
  napi_threadsafe_function wake = nullptr;
  napi_ref results_ref = nullptr;
  int32_t* results = nullptr;  // pairs of slot and result, shared with JavaScript
  size_t results_capacity = 0;

  std::mutex mutex;
  std::vector<Completed> completed;
  bool woken = false;
  bool closing = false;

  Worker listing;
  Worker asking;
  Worker commanding;
  // Empty until the first `sumExtents`.
  std::deque<Worker> measuring;
  // Filled on a worker's thread before the slot completes, taken on the main thread after.
  std::deque<std::pair<uint32_t, std::string>> texts;
  // Only `listing` touches it, and `close` after that has nothing to do any more.
  std::unordered_map<uint32_t, rados_list_ctx_t> listings;
  // By slot. Only the main thread adds elements, which moves no other.
  std::deque<Operation> operations;

  // Null for a pool that is not open.
  rados_ioctx_t pool(uint64_t number) const { return number < pools.size() ? pools[number].load() : nullptr; }

  void complete(uint32_t slot, int32_t result) {
    std::lock_guard<std::mutex> lock(mutex);
    completed.push_back({slot, result});
    if (woken || closing) return;
    woken = true;
    napi_call_threadsafe_function(wake, nullptr, napi_tsfn_nonblocking);
  }
};

void throw_error(napi_env env, const char* message) { napi_throw_error(env, nullptr, message); }

#define REQUIRE(env, condition, message) \
  do {                                   \
    if (!(condition)) {                  \
      throw_error(env, message);         \
      return nullptr;                    \
    }                                    \
  } while (0)

#define REQUIRE_POOL(cluster, slot, pool)    \
  do {                                       \
    if (pool == nullptr) {                   \
      cluster->complete(slot, POOL_IS_GONE); \
      return nullptr;                        \
    }                                        \
  } while (0)

constexpr size_t MAX_ARGUMENTS = 12;

struct Extent {
  uint64_t offset;
  const char* data;
  size_t length;
};

struct Arguments {
  napi_env env;
  napi_value values[MAX_ARGUMENTS];
  size_t count = MAX_ARGUMENTS;
  bool valid = true;

  Arguments(napi_env env, napi_callback_info info) : env(env) {
    valid = napi_get_cb_info(env, info, &count, values, nullptr, nullptr) == napi_ok;
  }

  Cluster* cluster() {
    void* pointer = nullptr;
    valid = valid && napi_get_value_external(env, values[0], &pointer) == napi_ok;
    return static_cast<Cluster*>(pointer);
  }

  // The second argument. It is the index of an operation.
  inline uint32_t slot(Cluster* cluster);

  uint32_t u32(size_t at) {
    uint32_t value = 0;
    valid = valid && at < count && napi_get_value_uint32(env, values[at], &value) == napi_ok;
    return value;
  }

  // Counters are whole numbers below 2^53, which a double holds exactly.
  uint64_t u64(size_t at) {
    double value = 0;
    valid = valid && at < count && napi_get_value_double(env, values[at], &value) == napi_ok && value >= 0;
    return static_cast<uint64_t>(value);
  }

  std::string text(size_t at) {
    size_t length = 0;
    if (at >= count || napi_get_value_string_utf8(env, values[at], nullptr, 0, &length) != napi_ok) {
      valid = false;
      return {};
    }
    std::string value(length, '\0');
    valid = valid && napi_get_value_string_utf8(env, values[at], value.data(), length + 1, &length) == napi_ok;
    return value;
  }

  // The bytes of a Uint8Array; none for null.
  char* bytes(size_t at, size_t* length) {
    *length = 0;
    bool is_array = false;
    if (at >= count || napi_is_typedarray(env, values[at], &is_array) != napi_ok || !is_array) return nullptr;
    void* data = nullptr;
    napi_typedarray_type type;
    valid = valid && napi_get_typedarray_info(env, values[at], &type, length, &data, nullptr, nullptr) == napi_ok && type == napi_uint8_array;
    return static_cast<char*>(data);
  }

  // The ranges of an array in which offsets and Uint8Arrays alternate; none for any other value.
  std::vector<Extent> extents(size_t at) {
    std::vector<Extent> found;
    bool is_array = false;
    if (at >= count || napi_is_array(env, values[at], &is_array) != napi_ok || !is_array) return found;
    uint32_t elements = 0;
    valid = valid && napi_get_array_length(env, values[at], &elements) == napi_ok;
    for (uint32_t element = 0; valid && element < elements; element += 2) {
      napi_value number, array;
      napi_typedarray_type type;
      double offset = 0;
      size_t length = 0;
      void* data = nullptr;
      valid = napi_get_element(env, values[at], element, &number) == napi_ok && napi_get_value_double(env, number, &offset) == napi_ok &&
              offset >= 0 && napi_get_element(env, values[at], element + 1, &array) == napi_ok &&
              napi_get_typedarray_info(env, array, &type, &length, &data, nullptr, nullptr) == napi_ok && type == napi_uint8_array && length > 0;
      if (valid) found.push_back({static_cast<uint64_t>(offset), static_cast<const char*>(data), length});
    }
    return found;
  }
};

uint32_t Arguments::slot(Cluster* cluster) {
  const uint32_t value = u32(1);
  valid = valid && cluster != nullptr && value < MAX_SLOTS;
  if (valid && value >= cluster->operations.size()) cluster->operations.resize(value + 1);
  return value;
}

uint64_t pool_of(uint32_t kind, uint64_t first) {
  if (kind == KIND_SUPERBLOCK) return first;
  if (kind > KIND_MASK) return kind >> POOL_SHIFT;
  return kind == KIND_BLOCK ? POOL_BLOCKS : POOL_MAPS;
}

bool make_name(char* name, uint32_t kind, uint64_t first, uint64_t second) {
  const auto a = static_cast<unsigned long long>(first);
  const auto b = static_cast<unsigned long long>(second);
  switch (kind & KIND_MASK) {
    case KIND_BLOCK:
      return snprintf(name, NAME_BYTES, "block.%016llx.%08llx", a, b) > 0;
    case KIND_PAGE:
      return snprintf(name, NAME_BYTES, "page.%016llx.%016llx", a, b) > 0;
    case KIND_HEADER:
      return snprintf(name, NAME_BYTES, "header.%016llx", a) > 0;
    case KIND_JOURNAL:
      return snprintf(name, NAME_BYTES, "journal.%016llx.%08llx", a, b) > 0;
    case KIND_SUPERBLOCK:
      return snprintf(name, NAME_BYTES, "superblock") > 0;
    case KIND_NOTE:
      return snprintf(name, NAME_BYTES, "note.%016llx.%016llx", a, b) > 0;
    case KIND_COPY:
      return snprintf(name, NAME_BYTES, "copy.%016llx.%08llx", a, b) > 0;
    case KIND_WRITES:
      return snprintf(name, NAME_BYTES, "writes.%016llx.%08llx", a, b) > 0;
    case KIND_CLASSES:
      return snprintf(name, NAME_BYTES, "classes") > 0;
    default:
      return false;
  }
}

// Fixed width and big-endian, because the OSD compares the bytes as a string.
void epoch_bytes(uint64_t epoch, char* into) {
  for (int at = 0; at < 8; at++) into[at] = static_cast<char>(epoch >> (56 - 8 * at));
}

// Returns the result of an operation that librados has failed with ENOENT.
int32_t missing_in(Cluster* cluster, rados_ioctx_t pool) {
  char name[256];
  return rados_pool_reverse_lookup(cluster->rados, rados_ioctx_get_id(pool), name, sizeof name) == -ENOENT ? POOL_IS_GONE : -ENOENT;
}

// Zeroes what lies beyond the end of the object. Returns the first error, or 0.
int32_t finish_reads(const std::vector<ExtentRead>& reads) {
  for (const ExtentRead& read : reads) {
    if (read.result < 0) return read.result;
    if (read.bytes_read > read.length) return -EIO;
    memset(read.into + read.bytes_read, 0, read.length - read.bytes_read);
  }
  return 0;
}

void completed_by_rados(rados_completion_t completion, void* argument) {
  auto* operation = static_cast<Operation*>(argument);
  int32_t result = rados_aio_get_return_value(completion);
  // Objects are small: a journal segment or a block, 64 MiB at most.
  if (operation->stat && result == 0) result = static_cast<int32_t>(operation->stat_size);
  if (operation->reads && result >= 0) result = finish_reads(*operation->reads);
  operation->reads.reset();
  rados_aio_release(completion);
  Cluster* cluster = operation->cluster;
  const uint32_t slot = operation->slot;
  rados_ioctx_t pool = operation->pool;
  // JavaScript may give the slot to another operation as soon as this is called.
  if (result != -ENOENT) return cluster->complete(slot, result);
  // Of an object that is missing, and of a pool that is: two things that must not be taken for each other. Rare enough to look each time.
  cluster->asking.later([=] { cluster->complete(slot, missing_in(cluster, pool)); });
}

Operation* take_operation(Cluster* cluster, uint32_t slot, rados_ioctx_t pool) {
  Operation* operation = &cluster->operations[slot];
  operation->cluster = cluster;
  operation->slot = slot;
  operation->pool = pool;
  operation->stat = false;
  rados_aio_create_completion2(operation, completed_by_rados, &operation->completion);
  return operation;
}

// An operation that could not even be submitted completes like any other, so that there is one way in which operations end.
void submitted(Operation* operation, int result) {
  if (result >= 0) return;
  operation->reads.reset();
  rados_aio_release(operation->completion);
  operation->cluster->complete(operation->slot, result);
}

// The OSD receives the inputs of all steps in one page-aligned buffer, and must copy data that is not aligned before its direct I/O. From
// this size on, that copy costs more than a page of padding.
constexpr size_t ALIGNED_WRITE_BYTES = 128 * 1024;
constexpr size_t PAGE_BYTES = 4096;

// Padding makes the attribute's name and the value fill one page. It does not change the result: the first eight bytes decide the
// comparison unless they are equal, and then the longer string is the greater one.
void add_guard(rados_write_op_t op, uint64_t epoch, bool is_padded) {
  std::string value(is_padded ? PAGE_BYTES - strlen(EPOCH_ATTRIBUTE) : sizeof epoch, '\0');
  epoch_bytes(epoch, value.data());
  rados_write_op_cmpxattr(op, EPOCH_ATTRIBUTE, LIBRADOS_CMPXATTR_OP_GTE, value.data(), value.size());
}

// Adjacent extents below this size become one write step. For larger ones the copy costs more than a step does.
constexpr size_t SMALL_EXTENT_BYTES = 32 * 1024;

// librados copies the data of each step at once.
void write_extents(rados_write_op_t op, const std::vector<Extent>& extents) {
  const auto adjoins = [](const Extent& before, const Extent& after) {
    return before.length < SMALL_EXTENT_BYTES && after.length < SMALL_EXTENT_BYTES && before.offset + before.length == after.offset;
  };
  std::string joined;
  for (size_t first = 0, end = 0; first < extents.size(); first = end) {
    size_t length = extents[first].length;
    for (end = first + 1; end < extents.size() && adjoins(extents[end - 1], extents[end]); end++) length += extents[end].length;
    const char* data = extents[first].data;
    if (end > first + 1) {
      joined.clear();
      joined.reserve(length);
      for (size_t at = first; at < end; at++) joined.append(extents[at].data, extents[at].length);
      data = joined.data();
    }
    rados_write_op_write(op, data, length, extents[first].offset);
  }
}

// mutate(cluster, slot, kind, first, second, steps, epoch, offset, length, data | extents | null, expectedBytes)
napi_value mutate(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t kind = arguments.u32(2);
  const uint64_t first = arguments.u64(3);
  const uint64_t second = arguments.u64(4);
  const uint32_t steps = arguments.u32(5);
  const uint64_t epoch = arguments.u64(6);
  const uint64_t offset = arguments.u64(7);
  const uint64_t length = arguments.u64(8);
  size_t data_length = 0;
  const char* data = arguments.bytes(9, &data_length);
  const std::vector<Extent> extents = arguments.extents(9);
  const uint64_t expected_bytes = arguments.u64(10);
  char name[NAME_BYTES];
  REQUIRE(env, arguments.valid && make_name(name, kind, first, second), "mutate: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_of(kind, first));
  REQUIRE_POOL(cluster, slot, pool);

  rados_write_op_t op = rados_create_write_op();
  char stamp[8];
  epoch_bytes(epoch, stamp);
  if (steps & STEP_CREATE_EXCLUSIVE) rados_write_op_create(op, LIBRADOS_CREATE_EXCLUSIVE, nullptr);
  // The supplied value stands on the left: mine is at least the stored one. An object without the attribute passes.
  if (steps & STEP_GUARD) {
    size_t written = data_length;
    for (const Extent& extent : extents) written += extent.length;
    add_guard(op, epoch, (kind & KIND_MASK) == KIND_BLOCK && written >= ALIGNED_WRITE_BYTES);
  }
  if (steps & STEP_SUCCEED) {
    char expected[8];
    epoch_bytes(length, expected);
    rados_write_op_cmpxattr(op, EPOCH_ATTRIBUTE, LIBRADOS_CMPXATTR_OP_EQ, expected, sizeof expected);
  }
  if (steps & STEP_HINT) {
    rados_write_op_set_alloc_hint2(op, expected_bytes, expected_bytes, LIBRADOS_ALLOC_HINT_FLAG_RANDOM_READ | LIBRADOS_ALLOC_HINT_FLAG_RANDOM_WRITE);
  }
  if (steps & STEP_CUT) rados_write_op_truncate(op, offset);
  if (steps & STEP_WRITE && data_length > 0) rados_write_op_write(op, data, data_length, offset);
  if (steps & STEP_WRITE) write_extents(op, extents);
  if (steps & STEP_WRITE_FULL) rados_write_op_write_full(op, data, data_length);
  // This follows the data, which then starts the message's payload and is aligned at the OSD.
  if (steps & STEP_STAMP) rados_write_op_setxattr(op, EPOCH_ATTRIBUTE, stamp, sizeof stamp);
  if (steps & STEP_ZERO) rados_write_op_zero(op, offset, length);
  if (steps & STEP_REMOVE) rados_write_op_remove(op);
  if (steps & STEP_SET_SEGMENTS) rados_write_op_setxattr(op, SEGMENTS_ATTRIBUTE, data, data_length);
  if (steps & STEP_SET_SLOTS) rados_write_op_setxattr(op, SLOTS_ATTRIBUTE, data, data_length);

  Operation* operation = take_operation(cluster, slot, pool);
  // A full pool refuses what takes more room, as a whole, and does all else. Without this flag librados would keep everything back, removals
  // too, and send it when there is room again, however long nobody wants it any more. With the other flag nothing is refused.
  int flags = LIBRADOS_OPERATION_FULL_TRY;
  if (steps & STEP_EVEN_WHEN_FULL) flags |= LIBRADOS_OPERATION_FULL_FORCE;
  const int result = rados_aio_write_op_operate(op, pool, operation->completion, name, nullptr, flags);
  rados_release_write_op(op);
  submitted(operation, result);
  return nullptr;
}

// read(cluster, slot, kind, first, second, offset, into): completes with the number of bytes read
napi_value read(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t kind = arguments.u32(2);
  const uint64_t first = arguments.u64(3);
  const uint64_t second = arguments.u64(4);
  const uint64_t offset = arguments.u64(5);
  size_t length = 0;
  char* into = arguments.bytes(6, &length);
  char name[NAME_BYTES];
  // A length of 0 would make librados read the whole object, over whatever lies behind `into`.
  REQUIRE(env, arguments.valid && into != nullptr && length > 0 && make_name(name, kind, first, second), "read: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_of(kind, first));
  REQUIRE_POOL(cluster, slot, pool);
  Operation* operation = take_operation(cluster, slot, pool);
  submitted(operation, rados_aio_read(pool, name, operation->completion, into, length, offset));
  return nullptr;
}

// readExtents(cluster, slot, kind, first, second, extents): fills all extents in one operation, and completes with 0
napi_value read_extents(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t kind = arguments.u32(2);
  const uint64_t first = arguments.u64(3);
  const uint64_t second = arguments.u64(4);
  const std::vector<Extent> extents = arguments.extents(5);
  char name[NAME_BYTES];
  REQUIRE(env, arguments.valid && !extents.empty() && make_name(name, kind, first, second),
          "readExtents: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_of(kind, first));
  REQUIRE_POOL(cluster, slot, pool);
  Operation* operation = take_operation(cluster, slot, pool);
  operation->reads = std::make_unique<std::vector<ExtentRead>>(extents.size());
  rados_read_op_t op = rados_create_read_op();
  for (size_t at = 0; at < extents.size(); at++) {
    ExtentRead& read = (*operation->reads)[at];
    // An extent that the reply omits keeps this impossible count, and must not read as zeros.
    read = {const_cast<char*>(extents[at].data), extents[at].length, SIZE_MAX, 0};
    rados_read_op_read(op, extents[at].offset, read.length, read.into, &read.bytes_read, &read.result);
  }
  const int result = rados_aio_read_op_operate(op, pool, operation->completion, name, 0);
  rados_release_read_op(op);
  submitted(operation, result);
  return nullptr;
}

// readAttribute(cluster, slot, volume, attribute, into): completes with the length of an attribute of the volume's header
napi_value read_attribute(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint64_t volume = arguments.u64(2);
  const uint32_t attribute = arguments.u32(3);
  size_t length = 0;
  char* into = arguments.bytes(4, &length);
  char name[NAME_BYTES];
  REQUIRE(env, arguments.valid && into != nullptr && make_name(name, KIND_HEADER, volume, 0), "readAttribute: wrong arguments");
  rados_ioctx_t pool = cluster->pool(POOL_MAPS);
  REQUIRE_POOL(cluster, slot, pool);
  const char* attribute_name = attribute == ATTRIBUTE_EPOCH ? EPOCH_ATTRIBUTE : attribute == ATTRIBUTE_SLOTS ? SLOTS_ATTRIBUTE : SEGMENTS_ATTRIBUTE;
  Operation* operation = take_operation(cluster, slot, pool);
  submitted(operation, rados_aio_getxattr(pool, name, operation->completion, attribute_name, into, length));
  return nullptr;
}

// stat(cluster, slot, kind, first, second): completes with the object's size
napi_value stat(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t kind = arguments.u32(2);
  const uint64_t first = arguments.u64(3);
  const uint64_t second = arguments.u64(4);
  char name[NAME_BYTES];
  REQUIRE(env, arguments.valid && make_name(name, kind, first, second), "stat: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_of(kind, first));
  REQUIRE_POOL(cluster, slot, pool);
  Operation* operation = take_operation(cluster, slot, pool);
  operation->stat = true;
  submitted(operation, rados_aio_stat(pool, name, operation->completion, &operation->stat_size, &operation->stat_time));
  return nullptr;
}

int32_t sum_extents_now(rados_ioctx_t pool, const std::string& name) {
#ifdef WEAK_IOCTX
  // Without `volatile`, the compiler assumes that a member function exists.
  const volatile auto map_extents = &librados::IoCtx::mapext;
  if (map_extents == nullptr || &librados::IoCtx::from_rados_ioctx_t == nullptr) return -EOPNOTSUPP;
#endif
  librados::IoCtx context;
  librados::IoCtx::from_rados_ioctx_t(pool, context);
  std::map<uint64_t, uint64_t> extents;
  const int result = context.mapext(name, 0, MAX_OBJECT_BYTES, extents);
  if (result < 0) return result;
  uint64_t bytes = 0;
  for (const auto& extent : extents) bytes += extent.second;
  return static_cast<int32_t>(bytes);
}

// sumExtents(cluster, slot, kind, first, second): completes with the object's size without holes
napi_value sum_extents(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t kind = arguments.u32(2);
  const uint64_t first = arguments.u64(3);
  const uint64_t second = arguments.u64(4);
  char name[NAME_BYTES];
  REQUIRE(env, arguments.valid && make_name(name, kind, first, second), "sumExtents: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_of(kind, first));
  REQUIRE_POOL(cluster, slot, pool);
  while (cluster->measuring.size() < MEASURING_THREADS) cluster->measuring.emplace_back().start();
  cluster->measuring[slot % MEASURING_THREADS].later([cluster, slot, pool, object = std::string(name)] {
    const int32_t result = sum_extents_now(pool, object);
    cluster->complete(slot, result == -ENOENT ? missing_in(cluster, pool) : result);
  });
  return nullptr;
}

// The main thread, once for all that has completed since the last time.
void deliver(napi_env env, napi_value callback, void* context, void*) {
  auto* cluster = static_cast<Cluster*>(context);
  if (env == nullptr) return;
  for (;;) {
    size_t count;
    {
      std::lock_guard<std::mutex> lock(cluster->mutex);
      count = cluster->completed.size();
      if (count == 0 || cluster->closing) {
        cluster->woken = false;
        return;
      }
      if (count > cluster->results_capacity) count = cluster->results_capacity;
      for (size_t at = 0; at < count; at++) {
        cluster->results[2 * at] = static_cast<int32_t>(cluster->completed[at].slot);
        cluster->results[2 * at + 1] = cluster->completed[at].result;
      }
      cluster->completed.erase(cluster->completed.begin(), cluster->completed.begin() + static_cast<std::ptrdiff_t>(count));
    }
    napi_value argument, receiver;
    napi_create_uint32(env, static_cast<uint32_t>(count), &argument);
    napi_get_undefined(env, &receiver);
    if (napi_call_function(env, receiver, callback, 1, &argument, nullptr) == napi_ok) continue;
    // Node would only warn of it: an assertion that failed has to end the process.
    napi_value error = nullptr;
    if (napi_get_and_clear_last_exception(env, &error) == napi_ok) napi_fatal_exception(env, error);
  }
}

// The process or its JavaScript ends: nothing is told any more. librados is left as it is: shutting it down would wait for the cluster.
void environment_ends(void* argument) {
  auto* cluster = static_cast<Cluster*>(argument);
  std::lock_guard<std::mutex> lock(cluster->mutex);
  cluster->closing = true;
}

// open(results: Int32Array, completed: (count) => void): a cluster that is not connected
napi_value open(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  auto cluster = std::make_unique<Cluster>();
  napi_typedarray_type type;
  size_t length = 0;
  void* results = nullptr;
  napi_value name;
  REQUIRE(env,
          arguments.valid && arguments.count >= 2 &&
              napi_get_typedarray_info(env, arguments.values[0], &type, &length, &results, nullptr, nullptr) == napi_ok &&
              type == napi_int32_array && length >= 2,
          "open: wrong arguments");
  napi_create_reference(env, arguments.values[0], 1, &cluster->results_ref);
  cluster->results = static_cast<int32_t*>(results);
  cluster->results_capacity = length / 2;
  napi_create_string_utf8(env, "librados", NAPI_AUTO_LENGTH, &name);
  REQUIRE(env,
          napi_create_threadsafe_function(env, arguments.values[1], nullptr, name, 0, 1, nullptr, nullptr, cluster.get(), deliver, &cluster->wake) ==
              napi_ok,
          "open: no thread-safe function");
  Cluster* pointer = cluster.release();
  pointer->listing.start();
  pointer->asking.start();
  pointer->commanding.start();
  napi_add_env_cleanup_hook(env, environment_ends, pointer);
  napi_value external;
  napi_create_external(env, pointer, nullptr, nullptr, &external);
  return external;
}

void release_pools(Cluster* cluster) {
  for (auto& listing : cluster->listings) rados_nobjects_list_close(listing.second);
  cluster->listings.clear();
  for (auto& pool : cluster->pools) {
    if (pool != nullptr) rados_ioctx_destroy(pool);
    pool = nullptr;
  }
  for (rados_ioctx_t pool : cluster->replaced_pools) rados_ioctx_destroy(pool);
  cluster->replaced_pools.clear();
}

// What stands above ceph.conf.
constexpr const char* SETTINGS[][2] = {
    // A client's own command socket serves nobody here, and its file would be left behind.
    {"admin_socket", ""},
    // Seconds, for connecting and for questions to the monitors, which change nothing.
    {"client_mount_timeout", "30"},
    {"rados_mon_op_timeout", "10"},
    // Only the answer of an OSD says what became of a change: whoever was told of a time-out could not know.
    {"rados_osd_op_timeout", "0"},
    // At these limits librados makes the caller wait, and that is the main thread. How much is under way is bounded in client.ts.
    {"objecter_inflight_ops", "0"},
    {"objecter_inflight_op_bytes", "0"},
};

// What stands below ceph.conf: it is set where that leaves librados' default.
constexpr const char* OWN_DEFAULTS[][2] = {
    // Bytes read at a time of what an OSD has sent. With librados' 4096, each answer to a read of 4 KiB takes two calls of the kernel. A
    // connection has a buffer of twice this.
    {"ms_tcp_prefetch_max_size", "16384"},
};

// The empty string for a setting that this librados does not know.
std::string setting_of(rados_t rados, const char* name) {
  char value[64];
  return rados_conf_get(rados, name, value, sizeof value) == 0 ? value : "";
}

// Reads ceph.conf, and sets what stands above and below it.
int configure(rados_t rados, const char* conf) {
  std::vector<std::string> defaults;
  for (const auto& own : OWN_DEFAULTS) defaults.push_back(setting_of(rados, own[0]));
  int result = rados_conf_read_file(rados, conf);
  size_t at = 0;
  for (const auto& own : OWN_DEFAULTS) {
    const std::string& value = defaults[at++];
    if (result == 0 && !value.empty() && setting_of(rados, own[0]) == value) result = rados_conf_set(rados, own[0], own[1]);
  }
  for (const auto& setting : SETTINGS) {
    if (result == 0) result = rados_conf_set(rados, setting[0], setting[1]);
  }
  return result;
}

int connect_now(Cluster* cluster, const std::string& user, const std::string& conf, std::string* step) {
  *step = "configuration";
  int result = rados_create(&cluster->rados, user.c_str());
  if (result < 0) return result;
  result = configure(cluster->rados, conf.c_str());
  if (result == 0) {
    *step = "connection";
    result = rados_connect(cluster->rados);
  }
  if (result < 0) {
    rados_shutdown(cluster->rados);
    cluster->rados = nullptr;
  }
  return result;
}

// connect(cluster, slot, user, conf); `takeText` of the slot names the step that failed
napi_value connect(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const std::string user = arguments.text(2);
  const std::string conf = arguments.text(3);
  REQUIRE(env, arguments.valid, "connect: wrong arguments");
  cluster->asking.later([=] {
    std::string step;
    const int result = connect_now(cluster, user, conf, &step);
    {
      std::lock_guard<std::mutex> lock(cluster->mutex);
      cluster->texts.emplace_back(slot, step);
    }
    cluster->complete(slot, result);
  });
  return nullptr;
}

int32_t open_pool_now(Cluster* cluster, std::atomic<rados_ioctx_t>* place, const std::string& name, const std::string& space) {
  rados_ioctx_t pool = nullptr;
  const int result = rados_ioctx_create(cluster->rados, name.c_str(), &pool);
  if (result < 0) return result;
  rados_ioctx_set_namespace(pool, space.c_str());
  const int64_t id = rados_ioctx_get_id(pool);
  rados_ioctx_t before = place->load();
  if (before != nullptr && rados_ioctx_get_id(before) == id) {
    rados_ioctx_destroy(pool);
  } else {
    if (before != nullptr) cluster->replaced_pools.push_back(before);
    place->store(pool);
  }
  return static_cast<int32_t>(id);
}

// openPool(cluster, slot, pool, name, namespace): completes with Ceph's id of the pool
napi_value open_pool(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t pool_number = arguments.u32(2);
  const std::string name = arguments.text(3);
  const std::string space = arguments.text(4);
  REQUIRE(env, arguments.valid && cluster->rados != nullptr && pool_number < MAX_SLOTS, "openPool: wrong arguments");
  while (cluster->pools.size() <= pool_number) cluster->pools.emplace_back(nullptr);
  auto* place = &cluster->pools[pool_number];
  cluster->asking.later([=] { cluster->complete(slot, open_pool_now(cluster, place, name, space)); });
  return nullptr;
}

// list(cluster, slot, pool, listing, limit, start): completes with the number of names, which are `takeText` of the slot, one a line. A listing is a
// number of the caller's choice; it begins with its first call, and ends with a batch of fewer names than `limit`, or when `limit` is 0.
// It begins at the hash position `start`. Unless it has ended, a last line without a newline holds the position that librados has read to.
napi_value list(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t pool_number = arguments.u32(2);
  const uint32_t number = arguments.u32(3);
  const uint32_t limit = arguments.u32(4);
  const uint32_t start = arguments.u32(5);
  REQUIRE(env, arguments.valid, "list: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_number);
  REQUIRE_POOL(cluster, slot, pool);
  cluster->listing.later([=] {
    std::string names;
    uint32_t count = 0;
    int result = 0;
    auto found = cluster->listings.find(number);
    if (found == cluster->listings.end() && limit > 0) {
      rados_list_ctx_t opened = nullptr;
      result = rados_nobjects_list_open(pool, &opened);
      if (result == 0) found = cluster->listings.emplace(number, opened).first;
      if (result == 0 && start != 0) rados_nobjects_list_seek(opened, start);
    }
    while (result == 0 && count < limit) {
      const char* name = nullptr;
      size_t length = 0;
      result = rados_nobjects_list_next2(found->second, &name, nullptr, nullptr, &length, nullptr, nullptr);
      if (result < 0) break;
      names.append(name, length).push_back('\n');
      count++;
    }
    if (limit > 0 && count == limit) names.append(std::to_string(rados_nobjects_list_get_pg_hash_position(found->second)));
    // The end of the list is an error to librados.
    if (count < limit || limit == 0) {
      if (found != cluster->listings.end()) {
        rados_nobjects_list_close(found->second);
        cluster->listings.erase(found);
      }
    }
    {
      std::lock_guard<std::mutex> lock(cluster->mutex);
      cluster->texts.emplace_back(slot, std::move(names));
    }
    cluster->complete(slot, result == 0 || result == -ENOENT ? static_cast<int32_t>(count) : result);
  });
  return nullptr;
}

int read_keys_now(rados_ioctx_t pool, std::string* lines) {
  rados_xattrs_iter_t attributes = nullptr;
  int result = rados_getxattrs(pool, KEYS_OBJECT, &attributes);
  if (result < 0) return result;
  const char* name = nullptr;
  const char* value = nullptr;
  size_t length = 0;
  while ((result = rados_getxattrs_next(attributes, &name, &value, &length)) == 0 && name != nullptr) {
    lines->append(name).push_back(' ');
    for (size_t at = 0; at < length; at++) {
      char digits[3];
      snprintf(digits, sizeof digits, "%02x", static_cast<unsigned char>(value[at]));
      lines->append(digits);
    }
    lines->push_back('\n');
  }
  rados_getxattrs_end(attributes);
  return result;
}

// readKeys(cluster, slot, pool): `takeText` of the slot has a line for each attribute of the object `keys`
napi_value read_keys(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t pool_number = arguments.u32(2);
  REQUIRE(env, arguments.valid, "readKeys: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_number);
  REQUIRE_POOL(cluster, slot, pool);
  cluster->listing.later([=] {
    std::string lines;
    const int result = read_keys_now(pool, &lines);
    {
      std::lock_guard<std::mutex> lock(cluster->mutex);
      cluster->texts.emplace_back(slot, std::move(lines));
    }
    cluster->complete(slot, result == -ENOENT ? missing_in(cluster, pool) : result);
  });
  return nullptr;
}

// changeKey(cluster, slot, pool, name, value | null): sets or removes an attribute of the object `keys`, even in a full pool
napi_value change_key(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const uint32_t pool_number = arguments.u32(2);
  const std::string name = arguments.text(3);
  size_t length = 0;
  const char* value = arguments.bytes(4, &length);
  REQUIRE(env, arguments.valid, "changeKey: wrong arguments");
  rados_ioctx_t pool = cluster->pool(pool_number);
  REQUIRE_POOL(cluster, slot, pool);
  rados_write_op_t op = rados_create_write_op();
  if (value == nullptr) rados_write_op_rmxattr(op, name.c_str());
  else rados_write_op_setxattr(op, name.c_str(), value, length);
  Operation* operation = take_operation(cluster, slot, pool);
  const int flags = LIBRADOS_OPERATION_FULL_TRY | LIBRADOS_OPERATION_FULL_FORCE;
  const int result = rados_aio_write_op_operate(op, operation->pool, operation->completion, KEYS_OBJECT, nullptr, flags);
  rados_release_write_op(op);
  submitted(operation, result);
  return nullptr;
}

// monitorCommand(cluster, slot, command): `takeText` of the slot is the reply; waits for the monitors
napi_value monitor_command(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  const std::string command = arguments.text(2);
  REQUIRE(env, arguments.valid && cluster->rados != nullptr, "monitorCommand: wrong arguments");
  cluster->commanding.later([=] {
    const char* commands[] = {command.c_str()};
    char* reply = nullptr;
    size_t length = 0;
    const int result = rados_mon_command(cluster->rados, commands, 1, "", 0, &reply, &length, nullptr, nullptr);
    if (reply != nullptr) {
      std::lock_guard<std::mutex> lock(cluster->mutex);
      cluster->texts.emplace_back(slot, std::string(reply, length));
      rados_buffer_free(reply);
    }
    cluster->complete(slot, result);
  });
  return nullptr;
}

// takeText(cluster, slot): what a completed operation has left, or the empty string
napi_value take_text(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  REQUIRE(env, arguments.valid, "takeText: wrong arguments");
  std::string text;
  {
    std::lock_guard<std::mutex> lock(cluster->mutex);
    for (auto entry = cluster->texts.begin(); entry != cluster->texts.end(); ++entry) {
      if (entry->first != slot) continue;
      text = std::move(entry->second);
      cluster->texts.erase(entry);
      break;
    }
  }
  napi_value value;
  napi_create_string_utf8(env, text.data(), text.size(), &value);
  return value;
}

// close(cluster, slot): after every operation has completed; disconnects
napi_value close(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  const uint32_t slot = arguments.slot(cluster);
  REQUIRE(env, arguments.valid, "close: wrong arguments");
  cluster->asking.later([=] {
    release_pools(cluster);
    if (cluster->rados != nullptr) rados_shutdown(cluster->rados);
    cluster->rados = nullptr;
    cluster->complete(slot, 0);
  });
  return nullptr;
}

// dispose(cluster): after `close` has completed; the cluster is not used again
napi_value dispose(napi_env env, napi_callback_info info) {
  Arguments arguments(env, info);
  Cluster* cluster = arguments.cluster();
  REQUIRE(env, arguments.valid && cluster != nullptr, "dispose: wrong arguments");
  {
    std::lock_guard<std::mutex> lock(cluster->mutex);
    cluster->closing = true;
  }
  cluster->listing.end();
  cluster->asking.end();
  cluster->commanding.end();
  for (auto& worker : cluster->measuring) worker.end();
  napi_remove_env_cleanup_hook(env, environment_ends, cluster);
  napi_release_threadsafe_function(cluster->wake, napi_tsfn_abort);
  napi_delete_reference(env, cluster->results_ref);
  std::deque<Operation>().swap(cluster->operations);
  // The thread-safe function may look at the cluster once more while it goes away, so the few bytes of the cluster itself stay.
  return nullptr;
}

// libradosVersion(): the release of Ceph that the loaded librados belongs to, or the empty string. `rados_version` is the same in all
// releases, so this asks libceph-common, on which librados depends.
napi_value librados_version(napi_env env, napi_callback_info) {
  const auto version = reinterpret_cast<const char* (*)()>(dlsym(RTLD_DEFAULT, "_Z19ceph_version_to_strv"));
  napi_value value;
  napi_create_string_utf8(env, version == nullptr ? "" : version(), NAPI_AUTO_LENGTH, &value);
  return value;
}

napi_value initialize(napi_env env, napi_value exports) {
  const napi_property_descriptor functions[] = {
      {"open", nullptr, open, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"connect", nullptr, connect, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"openPool", nullptr, open_pool, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"mutate", nullptr, mutate, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"read", nullptr, read, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"readExtents", nullptr, read_extents, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"readAttribute", nullptr, read_attribute, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"stat", nullptr, stat, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"sumExtents", nullptr, sum_extents, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"list", nullptr, list, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"readKeys", nullptr, read_keys, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"changeKey", nullptr, change_key, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"monitorCommand", nullptr, monitor_command, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"libradosVersion", nullptr, librados_version, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"takeText", nullptr, take_text, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"close", nullptr, close, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
      {"dispose", nullptr, dispose, nullptr, nullptr, nullptr, napi_enumerable, nullptr},
  };
  napi_define_properties(env, exports, sizeof functions / sizeof functions[0], functions);
  return exports;
}

}  // namespace

// By which Node finds the binding.
extern "C" __attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) { return initialize(env, exports); }
extern "C" __attribute__((visibility("default"))) int32_t node_api_module_get_api_version_v1() { return 8; }
