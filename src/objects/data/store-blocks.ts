/** Writes the blocks of an upload while the next one is received. */
import { settleAll } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { BodyBlocks } from './body-blocks.ts';

export interface BlockSink<Written> {
  /** Calls may overlap. The bytes are reused once the call has settled. */
  write(block: ObjectName, bytes: Uint8Array): Promise<Written>;
  /** Called for one block after the other, and for none after a failure. */
  record(written: Written): Promise<void>;
}

/** Returns the number of blocks. Even after a failure it waits for all writes, because they use the body's buffers. */
export async function storeBlocks<Written>(
  { generation, index }: ObjectName,
  first: Uint8Array | null,
  body: Pick<BodyBlocks, 'next' | 'written'>,
  sink: BlockSink<Written>,
  maxWrites: () => number,
): Promise<number> {
  let count = 0;
  let released = Promise.resolve();
  /** Each settles after the one before it. */
  const storing: Promise<void>[] = [];
  try {
    for (let block = first; block !== null; block = await body.next()) {
      while (storing.length >= maxWrites()) await storing.shift();
      const writing = sink.write({ generation, index: index + count++ }, block);
      // A failed write must return its memory too: this upload may be waiting for memory for its next block.
      released = Promise.allSettled([released, writing]).then(() => body.written());
      const stored = settleAll([...storing, released]).then(async () => {
        const written = await writing;
        await sink.record(written);
      });
      // The error is thrown when a later block has arrived.
      stored.catch(() => undefined);
      storing.push(stored);
    }
    await storing.pop();
    return count;
  } catch (error) {
    await Promise.allSettled(storing);
    throw error;
  }
}
