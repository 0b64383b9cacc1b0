// AES-256-XTS for a whole range of a block object in one call, with the OpenSSL of the Node process.
//
// `../xts.ts` defines the terms and the invariants, and both must produce the same bytes. Each thread that loads the
// addon gets its own cipher context. The addon is linked with `-z now`, so that a Node without OpenSSL's symbols fails
// to load it, and does not crash at the first call.
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

// ---- The parts of Node-API and OpenSSL that are used. A Node from npm or Debian has no headers. ----

typedef struct napi_env__* napi_env;
typedef struct napi_value__* napi_value;
typedef struct napi_callback_info__* napi_callback_info;
typedef napi_value (*napi_callback)(napi_env, napi_callback_info);
enum { NAPI_UINT8_ARRAY = 1 };

// Each Node-API function returns 0 on success.
int napi_get_cb_info(napi_env, napi_callback_info, size_t* count, napi_value* values, napi_value* self, void** data);
int napi_get_value_double(napi_env, napi_value, double* result);
int napi_get_typedarray_info(napi_env, napi_value, int* type, size_t* length, void** data, napi_value*, size_t*);
int napi_create_function(napi_env, const char* name, size_t length, napi_callback, void* data, napi_value* result);
int napi_set_named_property(napi_env, napi_value object, const char* name, napi_value value);
int napi_set_instance_data(napi_env, void* data, void (*finalize)(napi_env, void* data, void* hint), void* hint);
int napi_throw_error(napi_env, const char* code, const char* message);

typedef struct evp_cipher_st EVP_CIPHER;
typedef struct evp_cipher_ctx_st EVP_CIPHER_CTX;

// Each function of OpenSSL that returns an int returns 1 on success.
const EVP_CIPHER* EVP_aes_256_xts(void);
EVP_CIPHER_CTX* EVP_CIPHER_CTX_new(void);
void EVP_CIPHER_CTX_free(EVP_CIPHER_CTX*);
int EVP_CipherInit_ex(EVP_CIPHER_CTX*, const EVP_CIPHER*, void* engine, const uint8_t* key, const uint8_t* iv,
                      int encrypts);
int EVP_CipherUpdate(EVP_CIPHER_CTX*, uint8_t* output, int* written, const uint8_t* input, int length);
void OPENSSL_cleanse(void* bytes, size_t length);
void ERR_clear_error(void);

// ---- The cipher ----

enum { KEY_BYTES = 64, TWEAK_BYTES = 16, SECTOR_BYTES = 512, UNIT_BYTES = 4096 };

struct range {
  const uint8_t* key;
  uint64_t index;
  uint64_t offset;
  const uint8_t* from;
  uint8_t* into;
  size_t length;
};

static void put_little_endian(uint8_t* bytes, uint64_t value) {
  for (int at = 0; at < 8; at++) bytes[at] = (uint8_t)(value >> (8 * at));
}

// Returns one bit for each sector of zeros. `length` is at most one unit.
static unsigned find_holes(const uint8_t* bytes, size_t length) {
  static const uint8_t zeros[SECTOR_BYTES];
  unsigned holes = 0;
  for (size_t sector = 0; sector < length / SECTOR_BYTES; sector++, bytes += SECTOR_BYTES)
    if (bytes[0] == 0 && memcmp(bytes, zeros, SECTOR_BYTES) == 0) holes |= 1u << sector;
  return holes;
}

static bool update(EVP_CIPHER_CTX* context, const uint8_t* from, uint8_t* into, size_t length) {
  int written = 0;
  return EVP_CipherUpdate(context, into, &written, from, (int)length) == 1 && written == (int)length;
}

// XTS transforms each 16 bytes of a unit independently, so any bytes can stand in for the skipped ones.
static bool transform_part(EVP_CIPHER_CTX* context, size_t skipped, const uint8_t* from, uint8_t* into, size_t length) {
  if (skipped == 0) return update(context, from, into, length);
  uint8_t unit[UNIT_BYTES];
  memset(unit, 0, skipped);
  memcpy(unit + skipped, from, length);
  bool has_succeeded = update(context, unit, unit, skipped + length);
  if (has_succeeded) memcpy(into, unit + skipped, length);
  OPENSSL_cleanse(unit, skipped + length);
  return has_succeeded;
}

static bool transform_range(EVP_CIPHER_CTX* context, const struct range* range, bool encrypts) {
  const uint8_t* key = range->key;
  uint8_t tweak[TWEAK_BYTES];
  put_little_endian(tweak + 8, range->index);
  for (size_t start = 0, length; start < range->length; start += length) {
    const uint8_t* from = range->from + start;
    uint8_t* into = range->into + start;
    size_t skipped = (range->offset + start) % UNIT_BYTES;
    length = UNIT_BYTES - skipped;
    if (length > range->length - start) length = range->length - start;
    unsigned holes = encrypts ? 0 : find_holes(from, length);
    if (holes != (1u << length / SECTOR_BYTES) - 1) {
      put_little_endian(tweak, (range->offset + start) / UNIT_BYTES);
      if (EVP_CipherInit_ex(context, NULL, NULL, key, tweak, encrypts) != 1) return false;
      // The context keeps the key schedule for the other units.
      key = NULL;
      if (!transform_part(context, skipped, from, into, length)) return false;
    }
    for (; holes != 0; holes >>= 1, into += SECTOR_BYTES)
      if (holes & 1) memset(into, 0, SECTOR_BYTES);
  }
  return true;
}

// ---- The interface to JavaScript ----

static bool get_bytes(napi_env env, napi_value value, uint8_t** bytes, size_t* length) {
  int type;
  return !napi_get_typedarray_info(env, value, &type, length, (void**)bytes, NULL, NULL) && type == NAPI_UINT8_ARRAY;
}

static bool get_counter(napi_env env, napi_value value, uint64_t* counter) {
  double number;
  if (napi_get_value_double(env, value, &number) || !(number >= 0 && number < 0x1p53)) return false;
  *counter = (uint64_t)number;
  return (double)*counter == number;
}

// Returns what is wrong with the arguments, or NULL.
static const char* parse_range(napi_env env, const napi_value* arguments, struct range* range) {
  uint8_t *key, *from, *into;
  size_t key_length, length, into_length;
  if (!get_bytes(env, arguments[0], &key, &key_length) || key_length != KEY_BYTES)
    return "the cipher takes a key of 64 bytes";
  if (!get_counter(env, arguments[1], &range->index) || !get_counter(env, arguments[2], &range->offset))
    return "the cipher takes a safe, non-negative integer as index and as offset";
  if (!get_bytes(env, arguments[3], &from, &length) || !get_bytes(env, arguments[4], &into, &into_length) ||
      length != into_length)
    return "the cipher takes two byte arrays of equal length";
  if (range->offset % SECTOR_BYTES != 0 || length % SECTOR_BYTES != 0) return "the cipher takes whole sectors";
  if (from != into && (uintptr_t)from < (uintptr_t)into + length && (uintptr_t)into < (uintptr_t)from + length)
    return "the cipher takes arrays that are identical or do not overlap";
  range->key = key;
  range->from = from;
  range->into = into;
  range->length = length;
  return NULL;
}

static napi_value fail(napi_env env, const char* message) {
  napi_throw_error(env, NULL, message);
  return NULL;
}

// `node:crypto` would take an error that stays in OpenSSL's queue for its own.
static napi_value fail_in_openssl(napi_env env, const char* message) {
  ERR_clear_error();
  return fail(env, message);
}

// The arguments are (key, index, offset, from, into).
static napi_value transform(napi_env env, napi_callback_info info, bool encrypts) {
  napi_value arguments[5];
  size_t count = 5;
  void* context;
  struct range range;
  if (napi_get_cb_info(env, info, &count, arguments, NULL, &context)) return fail(env, "the cipher has no arguments");
  const char* problem = parse_range(env, arguments, &range);
  if (problem != NULL) return fail(env, problem);
  return transform_range(context, &range, encrypts) ? NULL : fail_in_openssl(env, "OpenSSL has failed in AES-256-XTS");
}

static napi_value encrypt_range(napi_env env, napi_callback_info info) { return transform(env, info, true); }

static napi_value decrypt_range(napi_env env, napi_callback_info info) { return transform(env, info, false); }

// OpenSSL wipes the key schedule when it frees the context.
static void free_context(napi_env env, void* context, void* hint) {
  (void)env;
  (void)hint;
  EVP_CIPHER_CTX_free(context);
}

static bool export_function(napi_env env, napi_value exports, const char* name, napi_callback callback, void* data) {
  napi_value function;
  return !napi_create_function(env, name, SIZE_MAX, callback, data, &function) &&
         !napi_set_named_property(env, exports, name, function);
}

__attribute__((visibility("default"))) napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  EVP_CIPHER_CTX* context = EVP_CIPHER_CTX_new();
  if (context == NULL || EVP_CipherInit_ex(context, EVP_aes_256_xts(), NULL, NULL, NULL, 1) != 1 ||
      napi_set_instance_data(env, context, free_context, NULL)) {
    EVP_CIPHER_CTX_free(context);
    return fail_in_openssl(env, "the OpenSSL of this Node has no AES-256-XTS");
  }
  bool is_exported = export_function(env, exports, "encrypt", encrypt_range, context) &&
                     export_function(env, exports, "decrypt", decrypt_range, context);
  return is_exported ? exports : fail(env, "the cipher cannot export its functions");
}
