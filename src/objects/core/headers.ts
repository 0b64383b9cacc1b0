/** Stored metadata. The limits on user metadata are the defaults of Swift, which its clients expect. */
import type { Headers } from './records.ts';

export const HEADER_LIMITS = { count: 90, nameBytes: 128, valueBytes: 256, bytes: 4096 } as const;

/** Matches user metadata, such as `x-object-meta-colour`. */
const USER_METADATA = /^x-(account|container|object)-meta-(.*)$/;

/** Stores an empty value. HTTP removes the blanks around a value, so a client receives this one as empty. */
export const EMPTY_VALUE = ' ';

/** Applies changes to headers. An empty value removes a header. */
export function mergeHeaders(before: Headers, changes: Headers): Headers {
  return Object.fromEntries(Object.entries({ ...before, ...changes }).filter(([, value]) => value !== ''));
}

/** Returns the limit that the metadata of one account, container or object violates, or null. */
export function headersProblem(headers: Headers): string | null {
  let count = 0;
  let bytes = 0;
  for (const [header, value] of Object.entries(headers)) {
    const name = USER_METADATA.exec(header)?.[2];
    if (name === undefined) continue;
    if (name === '') return 'A metadata name must not be empty.';
    count++;
    bytes += name.length + value.length;
  }
  if (count > HEADER_LIMITS.count) return `Metadata must not have more than ${HEADER_LIMITS.count} entries.`;
  return bytes > HEADER_LIMITS.bytes ? `Metadata must not exceed ${HEADER_LIMITS.bytes} bytes in total.` : null;
}

/** Like `headersProblem`, with the limits for each entry. They apply only to what a Swift request sends. */
export function swiftHeadersProblem(headers: Headers): string | null {
  for (const [header, value] of Object.entries(headers)) {
    const name = USER_METADATA.exec(header)?.[2];
    if (name === undefined) continue;
    if (name.length > HEADER_LIMITS.nameBytes)
      return `A metadata name must not exceed ${HEADER_LIMITS.nameBytes} bytes.`;
    if (value.length > HEADER_LIMITS.valueBytes)
      return `A metadata value must not exceed ${HEADER_LIMITS.valueBytes} bytes.`;
  }
  return headersProblem(headers);
}

/** Metadata that does not grow can be changed on a full store, so that access can be revoked there. */
export function hasGrown(before: Headers, after: Headers): boolean {
  return Buffer.byteLength(JSON.stringify(after)) > Buffer.byteLength(JSON.stringify(before));
}

export const aclOf = (headers: Headers, action: 'read' | 'write') =>
  (headers[`x-container-${action}`] ?? '').split(',');
