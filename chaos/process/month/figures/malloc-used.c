// An addon whose only export is a function that returns the bytes that the process has allocated with malloc.
#include <malloc.h>
#include <stddef.h>

// The parts of Node-API that are used, with `void*` for its handles.
int napi_create_double(void* env, double value, void** result);
int napi_create_function(void* env, const char* name, size_t length, void* (*callback)(void*, void*), void* data,
                         void** result);

static void* used_bytes(void* env, void* info) {
  (void)info;
  const struct mallinfo2 counts = mallinfo2();
  void* result = NULL;
  napi_create_double(env, (double)(counts.uordblks + counts.hblkhd), &result);
  return result;
}

__attribute__((visibility("default"))) void* napi_register_module_v1(void* env, void* exports) {
  napi_create_function(env, NULL, 0, used_bytes, NULL, &exports);
  return exports;
}
