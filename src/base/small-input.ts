/**
 * Reads the small inputs that a user names: configuration, keys, tokens and certificates. A disk image or a device in
 * their place is refused at a size limit, before it can fill the memory. Each input may be a pipe.
 */
import { closeSync, createReadStream, fstatSync, openSync, readSync } from 'node:fs';
import { ArchipelagoError } from './errors.ts';

const MIB = 2 ** 20;
const CHUNK_BYTES = 64 * 1024;

/** The limit for lists of authorities and of revoked certificates. */
export const MAX_TRUST_FILE_BYTES = 32 * MIB;

interface InputLimit {
  /** The subject of the error message. */
  readonly what: string;
  /** 1 MiB by default. */
  readonly maxBytes?: number;
}

/** Throws `invalid-argument` above the limit. System errors are not converted. */
export function readSmallFile(path: string, limit: Partial<InputLimit> = {}): Buffer {
  const content = new BoundedContent({ what: path, ...limit });
  const descriptor = openSync(path, 'r');
  try {
    // Pipes and devices have the size 0.
    content.checkSize(fstatSync(descriptor).size);
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
    for (let length = readSync(descriptor, chunk); length > 0; length = readSync(descriptor, chunk))
      content.append(Buffer.from(chunk.subarray(0, length)));
    return content.join();
  } finally {
    closeSync(descriptor);
  }
}

/** Like `readSmallFile`, but does not block the thread. `source` is a path, or a stream such as standard input. */
export async function readSmallInput(source: string | AsyncIterable<Buffer>, limit: InputLimit): Promise<Buffer> {
  const content = new BoundedContent(limit);
  for await (const chunk of typeof source === 'string' ? createReadStream(source) : source) content.append(chunk);
  return content.join();
}

class BoundedContent {
  private readonly limit: InputLimit;
  private readonly chunks: Buffer[] = [];
  private sizeBytes = 0;

  constructor(limit: InputLimit) {
    this.limit = limit;
  }

  checkSize(sizeBytes: number): void {
    const { what, maxBytes = MIB } = this.limit;
    if (sizeBytes <= maxBytes) return;
    const maximum = maxBytes % MIB === 0 ? `${maxBytes / MIB} MiB` : `${maxBytes} bytes`;
    throw new ArchipelagoError('invalid-argument', `${what} is larger than ${maximum}`, {
      hint: 'check that it is the right file, and not a disk image or a device',
    });
  }

  append(chunk: Buffer): void {
    this.sizeBytes += chunk.length;
    this.checkSize(this.sizeBytes);
    this.chunks.push(chunk);
  }

  join(): Buffer {
    return Buffer.concat(this.chunks);
  }
}
