/** How a page stays current: the stream's reconnects, the refreshes of loaded data, and the bounded histories. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { follow, SILENCE_MS } from '../../../src/gateway/dashboard/web/follow.ts';
import {
  addSample,
  fillSamples,
  groupSamples,
  LIVE_MS,
  MAX_EVENTS,
  mergeEvents,
  type Sample,
  stepOf,
} from '../../../src/gateway/dashboard/web/history.ts';
import { nowMs, setTimer } from '../../../src/gateway/web/clock.ts';
import { PAUSE_MS, RETRY_MS, Refresher } from '../../../src/gateway/web/refresher.ts';

beforeEach(() => vi.useFakeTimers());
afterEach(() => vi.useRealTimers());

const pass = (ms = 0) => vi.advanceTimersByTimeAsync(ms);

describe('a followed stream', () => {
  function start(refusal: 'none' | 'error' | 'silence' = 'none') {
    const log: string[] = [];
    const connections: { signal: AbortSignal; body: ReadableStreamDefaultController<Uint8Array> }[] = [];
    const stop = follow({
      async open(signal) {
        const stream = new ReadableStream<Uint8Array>({
          start(body) {
            connections.push({ signal, body });
            signal.addEventListener('abort', () => body.error(signal.reason));
          },
        });
        if (refusal === 'silence') await new Promise((_, reject) => signal.addEventListener('abort', reject));
        if (refusal === 'error') throw new Error('refused');
        return stream;
      },
      setTimer,
      onOpen: () => log.push('open'),
      onId: (id) => log.push(`id ${id}`),
      onMessage: ({ data }) => log.push(data),
      onCut: () => log.push('cut'),
    });
    const send = (data: string | Buffer) => connections.at(-1)!.body.enqueue(Buffer.from(data));
    return { log, connections, stop, send };
  }

  it('discards a message and its id if a cut splits it, and joins a split character', async () => {
    const { log, connections, send } = start();
    send('id: 1\ndata: one\n\nid: 2\ndata: tw');
    connections[0]!.body.close();
    await pass(1000);
    for (const byte of Buffer.from('id: 2\ndata: 💾\n\n')) send(Buffer.of(byte));
    await pass();
    expect(log).toEqual(['open', 'id 1', 'one', 'cut', 'open', 'id 2', '💾']);
  });

  it('counts as cut after a silence, which a comment interrupts', async () => {
    const { log, connections, send } = start();
    await pass(SILENCE_MS - 1);
    send(':\n\n');
    await pass(SILENCE_MS - 1);
    expect(log).toEqual(['open']);
    await pass(1000);
    expect(log).toEqual(['open', 'cut', 'open']);
    expect(connections.map(({ signal }) => signal.aborted)).toEqual([true, false]);
  });

  it('gives up a request without a response', async () => {
    const { log } = start('silence');
    await pass(SILENCE_MS);
    expect(log).toEqual(['cut']);
  });

  it('retries ever more slowly, but without end', async () => {
    const { connections } = start('error');
    await pass(60_000);
    expect(connections).toHaveLength(19);
  });

  it.each(['none', 'error'] as const)('leaves no connection and no timer after it is stopped (%s)', async (refusal) => {
    const { log, connections, stop } = start(refusal);
    await pass();
    stop();
    await pass();
    expect([connections[0]!.signal.aborted, vi.getTimerCount(), log.length]).toEqual([true, 0, 1]);
  });
});

describe('a refresher', () => {
  function start(everyMs?: number) {
    const requests: PromiseWithResolvers<string>[] = [];
    const shown: unknown[] = [];
    const tab = { isVisible: true };
    const refresher = new Refresher<string>({
      fetch: () => requests[requests.push(Promise.withResolvers()) - 1]!.promise,
      onData: (data) => shown.push(data),
      onError: (error) => shown.push(error),
      isActive: () => tab.isVisible,
      nowMs,
      setTimer,
      everyMs,
    });
    refresher.demand();
    return { refresher, requests, shown, tab };
  }

  it('turns a burst into one more request, which starts after the last demand', async () => {
    const { refresher, requests } = start();
    for (let count = 0; count < 100; count++) refresher.demand();
    requests[0]!.resolve('first');
    await pass(PAUSE_MS - 1);
    refresher.demand();
    expect(requests).toHaveLength(1);
    await pass(1);
    requests[1]!.resolve('second');
    await pass(60_000);
    expect(requests).toHaveLength(2);
  });

  it('pauses longer after a slow request', async () => {
    const { refresher, requests } = start();
    await pass(200);
    requests[0]!.resolve('slow');
    refresher.demand();
    await pass(1999);
    expect(requests).toHaveLength(1);
    await pass(1);
    expect(requests).toHaveLength(2);
  });

  it('ignores the response to an earlier request, and any after its end', async () => {
    const { refresher, requests, shown } = start();
    void refresher.reload();
    void refresher.reload();
    requests[2]!.resolve('new');
    await pass();
    requests[0]!.resolve('old');
    requests[1]!.reject(new Error('old'));
    void refresher.reload();
    refresher.stop();
    requests[3]!.resolve('late');
    await pass();
    expect([shown, vi.getTimerCount()]).toEqual([['new'], 0]);
  });

  it.each([
    [503, 2],
    [404, 1],
  ])('retries only what may succeed later (%i)', async (status, count) => {
    const { requests } = start();
    requests[0]!.reject({ status });
    await pass(RETRY_MS);
    expect(requests).toHaveLength(count);
  });

  it('polls only while the tab is visible', async () => {
    const { refresher, requests, tab } = start(2000);
    requests[0]!.resolve('first');
    await pass(2000);
    tab.isVisible = false;
    requests[1]!.resolve('second');
    await pass(60_000);
    expect([requests.length, vi.getTimerCount()]).toEqual([2, 0]);
    tab.isVisible = true;
    refresher.demand();
    expect(requests).toHaveLength(3);
  });
});

describe('the histories', () => {
  const sampled = (times: number[]) => times.reduce<Sample<number>[]>((all, time) => addSample(all, time, time), []);
  const every = (stepMs: number, length: number) => sampled(Array.from({ length }, (_, index) => stepMs * index));

  it('keep ten minutes of samples, and a bounded number', () => {
    expect(every(1000, 700)).toHaveLength(LIVE_MS / 1000);
    expect(every(1, 800)).toHaveLength(700);
    expect(sampled([1000, 5000, 2000]).map(({ timeMs }) => timeMs)).toEqual([1000, 2000]);
  });

  it('mark a pause as a gap, which no step bridges', () => {
    const groups = groupSamples(sampled([0, 500, 5000, 5500, 6000]), 6000);
    expect(groups.map(({ values }) => values)).toEqual([[0, 500], [], [5000, 5500], [6000]]);
    const full = every(1000, 600);
    expect(groupSamples(full, stepOf(full))).toHaveLength(100);
  });

  it("take from the nodes' record only what the tab lacks, and keep the gaps of both", () => {
    const recorded = [1, null, 3, 4, 5, 6].map((value, at) => ({ timeMs: 10_000 * (at + 1), value }));
    const filled = (...times: number[]) => fillSamples(sampled(times), recorded, 10_000).map(({ value }) => value);
    expect(filled()).toEqual([1, null, 3, 4, 5, 6]);
    expect(filled(39_000, 41_000, 60_000)).toEqual([1, null, 3, 39_000, 41_000, 5, 60_000]);
    expect(filled(11_000, 19_000)).toEqual([1, 11_000, null, 19_000]);
    expect(filled(90_000)).toEqual([1, null, 3, 4, 5, 6, null, 90_000]);
  });

  it('keep the newest events once each, in the order of ids that exceed a double', () => {
    const events = (...ids: number[]) => ids.map((id) => ({ id: String(10n ** 19n + BigInt(id)) }));
    expect(mergeEvents(events(3, 1), events(2, 3, 10))).toEqual(events(10, 3, 2, 1));
    const many = mergeEvents([], events(...Array(2 * MAX_EVENTS).keys()));
    expect([many.length, many[0]]).toEqual([MAX_EVENTS, events(2 * MAX_EVENTS - 1)[0]]);
    const routine = many.map((event) => ({ ...event, routine: true as const }));
    expect(mergeEvents(events(1), routine)).toEqual([...routine, ...events(1)]);
  });
});
