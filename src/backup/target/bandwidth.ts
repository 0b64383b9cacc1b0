/** Limits the average rate at which an operation reads and writes the files of a target. */
import { type Clock, pause, SerialQueue, TokenBucket } from '../../base/index.ts';
import type { Transport } from './transport.ts';

/** The capacity of the bucket. */
const BURST_MS = 250;
/** The turn of a flow, and the time in which a changed limit takes effect. */
const SLICE_MS = 50;

export interface BandwidthOptions {
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** A fixed limit, in bytes per second. */
  readonly bandwidth?: number | undefined;
  /** Returns a limit that may change, or null for none. It replaces `bandwidth`. */
  bytesPerSecond?(): number | null;
  /** Identifies the task that makes a request. Tasks take turns, so a small one never queues behind a large one. */
  flow?(): object | undefined;
  /** Called repeatedly while a file waits for the limit. */
  onThrottled?(): void;
}

export function limitBandwidth(transport: Transport, options: BandwidthOptions): Pick<Transport, 'read' | 'write'> {
  const { clock, signal, bytesPerSecond = () => options.bandwidth, onThrottled } = options;
  const bucket = new TokenBucket(1, BURST_MS);
  const turns = new SerialQueue();
  const flows = new WeakMap<object, SerialQueue>();
  /** Returns the bytes that it has taken. */
  const takeSlice = async (bytes: number) => {
    signal?.throwIfAborted();
    const rate = bytesPerSecond();
    if (!rate) return bytes;
    const slice = Math.min(bytes, (rate * SLICE_MS) / 1000);
    bucket.perSecond = rate;
    bucket.take(slice, clock.nowMs());
    const debtMs = bucket.debtMs(clock.nowMs());
    if (debtMs === 0) return slice;
    onThrottled?.();
    await pause(clock, debtMs, signal);
    return slice;
  };
  const take = (bytes: number, flow = options.flow?.() ?? options) => {
    // Heartbeats and markers are empty, so they never queue behind chunks.
    if (bytes === 0 || !bytesPerSecond()) return null;
    if (!flows.has(flow)) flows.set(flow, new SerialQueue());
    return flows.get(flow)!.run(async () => {
      for (let left = bytes; left > 0; ) left -= await turns.run(() => takeSlice(left));
    });
  };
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
