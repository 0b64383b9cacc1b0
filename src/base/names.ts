/**
 * Validation of names, sizes and labels. These are the registry's rules, which the API and the CLI also check early.
 *
 * The messages become part of the results of registry commands, which must be identical on all nodes, whatever their
 * program version or Unicode tables. A change to a rule or a message therefore needs a new feature level.
 */
import { assert } from './assert.ts';
import { ArchipelagoError } from './errors.ts';
import type { VolumeId } from './ids.ts';

export const SECTOR_BYTES = 512;
export const MIN_BLOCK_BYTES = 64 * 1024;
export const MAX_BLOCK_BYTES = 64 * 1024 * 1024;
/** 4 PiB, so that the sum of any two offsets is a safe integer. */
export const MAX_VOLUME_BYTES = 2 ** 52;
/** Block indexes are 32 bits wide. */
const MAX_BLOCKS = 2 ** 32;
export const MAX_VOLUME_NAME_BYTES = 255;
export const MAX_LABEL_VALUE_BYTES = 255;
/** The volume that `archipelago up` creates in a new cluster. */
export const FIRST_VOLUME = { name: 'first', size: 10 * 1024 ** 3 };

assert(Number.isSafeInteger(MAX_VOLUME_BYTES * 2 - SECTOR_BYTES), 'sums of offsets are exact');
assert(MAX_VOLUME_BYTES % MAX_BLOCK_BYTES === 0, 'the largest volume is whole blocks');

const encoder = new TextEncoder();
/** U+0000 to U+001F and U+007F to U+009F. Unicode guarantees that this category never changes. */
const CONTROL = /\p{Cc}/u;
const NODE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
const ID_FOR_NAME = /^id:([1-9]\d*)$/;
const LABEL_KEY = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/;

/** The reason why a value is invalid. */
export interface Problem {
  /** The end of a sentence that begins with the value: `is not a multiple of 512`. */
  readonly text: string;
  /** The rule, or a valid alternative. */
  readonly hint: string;
}

/** Throws `invalid-argument` if there is a problem. `what` is the subject of the message. */
export function refuseProblem(what: string, problem: Problem | null): void {
  if (problem !== null)
    throw new ArchipelagoError('invalid-argument', `${what} ${problem.text}`, { hint: problem.hint });
}

/** Validates a volume or snapshot name. Names are compared bytewise, without Unicode normalization. */
export function volumeNameProblem(name: string): Problem | null {
  const hint = 'a name is 1 to 255 bytes of UTF-8 without "/" and control characters';
  if (name === '') return { text: 'is empty', hint };
  return textProblem(name, MAX_VOLUME_NAME_BYTES, hint) ?? (name.includes('/') ? { text: 'has a "/"', hint } : null);
}

/**
 * Parses a reference by id, such as `id:42`, or returns null. A volume that was given such a name before feature level
 * 3 keeps it and is still found by it.
 */
export function volumeIdIn(name: string): VolumeId | null {
  const id = Number(ID_FOR_NAME.exec(name)?.[1]);
  return Number.isSafeInteger(id) ? (id as VolumeId) : null;
}

export function nodeNameProblem(name: string): Problem | null {
  if (NODE_NAME.test(name)) return null;
  return {
    text: 'is not allowed',
    hint: 'a node name is 1 to 63 of A-Z a-z 0-9 . _ - and starts with a letter or digit',
  };
}

export function zoneProblem(zone: string): Problem | null {
  if (NODE_NAME.test(zone)) return null;
  return { text: 'is not allowed', hint: 'a zone is 1 to 63 of A-Z a-z 0-9 . _ - and starts with a letter or digit' };
}

/** Validates a size, and that its block indexes fit in 32 bits. With the default block size they always do. */
export function sizeProblem(sizeBytes: number, blockSizeBytes = MAX_BLOCK_BYTES): Problem | null {
  if (!Number.isFinite(sizeBytes) || sizeBytes <= 0)
    return { text: 'is not above zero', hint: 'a size is a positive multiple of 512 bytes' };
  if (sizeBytes > MAX_VOLUME_BYTES)
    return { text: 'is above the limit of 4 PiB', hint: `the largest volume has ${MAX_VOLUME_BYTES} bytes` };
  if (sizeBytes % SECTOR_BYTES !== 0) {
    return {
      text: 'is not a multiple of 512',
      hint:
        sizeBytes < SECTOR_BYTES
          ? `a size without a unit is in bytes; did you mean ${sizeBytes}G?`
          : `the next larger multiple is ${Math.ceil(sizeBytes / SECTOR_BYTES) * SECTOR_BYTES}`,
    };
  }
  if (Math.ceil(sizeBytes / blockSizeBytes) <= MAX_BLOCKS) return null;
  const hint =
    `with this block size a volume has at most ${blockSizeBytes * MAX_BLOCKS} bytes; ` +
    'a larger block size allows more';
  return { text: `needs more than 2^32 blocks of ${blockSizeBytes} bytes`, hint };
}

export function blockSizeProblem(blockSizeBytes: number): Problem | null {
  const inRange = blockSizeBytes >= MIN_BLOCK_BYTES && blockSizeBytes <= MAX_BLOCK_BYTES;
  // A power of two has one bit set. Logarithms may round differently on another platform.
  if (inRange && Number.isInteger(blockSizeBytes) && (blockSizeBytes & (blockSizeBytes - 1)) === 0) return null;
  return { text: 'is not allowed', hint: 'a block size is a power of two from 64K (65536) to 64M (67108864)' };
}

/** The chunks of a backup have the same sizes as blocks. */
export function chunkSizeProblem(chunkBytes: number): Problem | null {
  const problem = blockSizeProblem(chunkBytes);
  return problem && { ...problem, hint: 'a chunk size is a power of two from 64K (65536) to 64M (67108864)' };
}

export function labelKeyProblem(key: string): Problem | null {
  if (LABEL_KEY.test(key)) return null;
  return {
    text: 'is not allowed',
    hint: 'a label key is 1 to 63 of A-Z a-z 0-9 . _ - / and starts with a letter or digit',
  };
}

export function labelValueProblem(value: string): Problem | null {
  return textProblem(
    value,
    MAX_LABEL_VALUE_BYTES,
    'a label value is up to 255 bytes of UTF-8 without control characters',
  );
}

/** Validates any stored text. `hint` states the complete rule for it. */
export function textProblem(text: string, maxBytes: number, hint: string): Problem | null {
  if (!text.isWellFormed()) return { text: 'is not well-formed Unicode', hint };
  if (CONTROL.test(text)) return { text: 'has a control character', hint };
  // Each character takes at least one byte, so most long texts are refused without encoding them.
  if (text.length > maxBytes || encoder.encode(text).byteLength > maxBytes)
    return { text: `is longer than ${maxBytes} bytes`, hint };
  return null;
}
