// Returns free pages to the kernel, for which Node has no call. `../trimmer.ts` describes the functions.
#include <malloc.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// ---- The parts of Node-API and V8 that are used. A Node from npm or Debian has no headers. ----

typedef struct napi_env__* napi_env;
typedef struct napi_value__* napi_value;
typedef struct napi_callback_info__* napi_callback_info;
typedef napi_value (*napi_callback)(napi_env, napi_callback_info);

// Each Node-API function returns 0 on success.
int napi_create_function(napi_env, const char* name, size_t length, napi_callback, void* data, napi_value* result);
int napi_set_named_property(napi_env, napi_value object, const char* name, napi_value value);
int napi_throw_error(napi_env, const char* code, const char* message);

// v8::Isolate::GetCurrent and v8::Isolate::MemoryPressureNotification. They are weak, because a later V8 may lack them.
#define V8_FUNCTION(name) __asm__(name) __attribute__((weak, visibility("default")))
void* current_isolate(void) V8_FUNCTION("_ZN2v87Isolate10GetCurrentEv");
void notify_of_pressure(void* isolate, int level)
    V8_FUNCTION("_ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE");
enum { NO_PRESSURE = 0, MODERATE_PRESSURE = 1 };

// ---- The trimmer ----

static void* run_trim(void* unused) {
  (void)unused;
  malloc_trim(0);
  return NULL;
}

// If no thread can be created, the pages stay until the next call.
static napi_value trim_malloc(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  pthread_t thread;
  if (pthread_create(&thread, NULL, run_trim, NULL) == 0) pthread_detach(thread);
  return NULL;
}

// The first notification starts the collection. The second one restores V8's usual limits for the heap.
static napi_value compact_heap(napi_env env, napi_callback_info info) {
  (void)env;
  (void)info;
  if (current_isolate == NULL || notify_of_pressure == NULL) return NULL;
  notify_of_pressure(current_isolate(), MODERATE_PRESSURE);
  notify_of_pressure(current_isolate(), NO_PRESSURE);
  return NULL;
}

static bool export_function(napi_env env, napi_value exports, const char* name, napi_callback callback) {
  napi_value function;
  return !napi_create_function(env, name, SIZE_MAX, callback, NULL, &function) &&
         !napi_set_named_property(env, exports, name, function);
}

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  if (!export_function(env, exports, "trimMalloc", trim_malloc) ||
      !export_function(env, exports, "compactHeap", compact_heap))
    napi_throw_error(env, NULL, "the memory trimmer cannot export its functions");
  return exports;
}
