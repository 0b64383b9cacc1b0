/** Limits the average rate at which an operation reads and writes the files of a target. */
import { type Clock, pause, SerialQueue, TokenBucket } from '../../base/index.ts';
import type { Transport } from './transport.ts';

/** The capacity of the bucket, and the time in which a changed limit takes effect. */
const SLICE_MS = 250;

export interface BandwidthOptions {
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** A fixed limit, in bytes per second. */
  readonly bandwidth?: number | undefined;
  /** Returns a limit that may change, or null for none. It replaces `bandwidth`. */
  bytesPerSecond?(): number | null;
  /** Called repeatedly while a file waits for the limit. */
  onThrottled?(): void;
}

export function limitBandwidth(transport: Transport, options: BandwidthOptions): Pick<Transport, 'read' | 'write'> {
  const { clock, signal, bytesPerSecond = () => options.bandwidth, onThrottled } = options;
  const bucket = new TokenBucket(1, SLICE_MS);
  const queue = new SerialQueue();
  const waitFor = async (bytes: number) => {
    for (let left = bytes, rate = bytesPerSecond(); left > 0 && rate; rate = bytesPerSecond()) {
      signal?.throwIfAborted();
      const slice = Math.min(left, (rate * SLICE_MS) / 1000);
      left -= slice;
      bucket.perSecond = rate;
      bucket.take(slice, clock.nowMs());
      const debtMs = bucket.debtMs(clock.nowMs());
      if (debtMs === 0) continue;
      onThrottled?.();
      await pause(clock, debtMs, signal);
    }
  };
  // Heartbeats and markers are empty, so they never queue behind chunks.
  const take = (bytes: number) => (bytes > 0 && bytesPerSecond() ? queue.run(() => waitFor(bytes)) : null);
  return {
    async read(key, maxBytes) {
      const content = await transport.read(key, maxBytes);
      await take(content?.length ?? 0);
      return content;
    },
    async write(key, content, substitute) {
      await take(content.length);
      await transport.write(key, content, substitute);
    },
  };
}
