/** Request bodies with new content in each block, so that no server can deduplicate them. */
import { randomBytes, randomFillSync } from 'node:crypto';

/** A reused body gets new random bytes at this distance, which is far less than a block. */
const RENEWED_EVERY_BYTES = 128 << 10;

/** Reuses its bodies: generating all of their bytes again would take a core. */
export class Bodies {
  private readonly bytes: number;
  private readonly unused: Buffer[] = [];

  constructor(bytes: number) {
    this.bytes = bytes;
  }

  async use<Result>(send: (body: Buffer) => Promise<Result>): Promise<Result> {
    const body = renew(this.unused.pop() ?? randomBytes(this.bytes));
    return send(body).finally(() => this.unused.push(body));
  }
}

export function renew(body: Buffer): Buffer {
  for (let at = 0; at < body.byteLength; at += RENEWED_EVERY_BYTES) randomFillSync(body, at, 16);
  return body;
}
