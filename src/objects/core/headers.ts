/** How much clients may set: the limits that Swift has by default, which its clients know. */
import type { Headers } from './records.ts';

export const HEADER_LIMITS = { count: 90, nameBytes: 128, valueBytes: 256, bytes: 4096 } as const;

/** Those that only the client knows the meaning of, as `x-object-meta-colour`. */
const OWN = /^x-(account|container|object)-meta-(.*)$/;

/** What is there, changed: an empty value takes a header away. */
export function merged(before: Headers, changes: Headers): Headers {
  return Object.fromEntries(Object.entries({ ...before, ...changes }).filter(([, value]) => value !== ''));
}

/** What is wrong with all that one thing has, or null. */
export function headersProblem(headers: Headers): string | null {
  let count = 0;
  let bytes = 0;
  for (const [header, value] of Object.entries(headers)) {
    const name = OWN.exec(header)?.[2];
    if (name === undefined) continue;
    if (name === '') return 'Metadata has a name.';
    if (name.length > HEADER_LIMITS.nameBytes) return `A name of metadata has up to ${HEADER_LIMITS.nameBytes} bytes.`;
    if (value.length > HEADER_LIMITS.valueBytes)
      return `A value of metadata has up to ${HEADER_LIMITS.valueBytes} bytes.`;
    count++;
    bytes += name.length + value.length;
  }
  if (count > HEADER_LIMITS.count) return `There can be ${HEADER_LIMITS.count} pieces of metadata.`;
  return bytes > HEADER_LIMITS.bytes ? `All metadata together has up to ${HEADER_LIMITS.bytes} bytes.` : null;
}
