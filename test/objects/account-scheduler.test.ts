/** A gateway's windows of index calls, over an index that responds when the test says so. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn } from '../../src/base/index.ts';
import { AccountScheduler, chargedAccount, MAX_WAIT_MS, WINDOWS } from '../../src/objects/account-scheduler.ts';
import type { IndexCaller, IndexCalls } from '../../src/objects/calls.ts';
import { readPages } from '../../src/objects/operations/pacing.ts';

function prepare() {
  const clock = new ManualClock();
  const scheduler = new AccountScheduler(clock);
  const sent: PromiseWithResolvers<string>[] = [];
  const ask = scheduler.schedule((() => {
    sent.push(Promise.withResolvers());
    return sent.at(-1)!.promise;
  }) as IndexCaller);
  /** Each promise resolves to the result or to the error code. */
  const call = (count: number, name: keyof IndexCalls, account = 'busy') =>
    Array.from({ length: count }, () => ask(name, { account } as never).catch(({ code }) => code));
  return { clock, scheduler, sent, call };
}

test('a full window delays neither other accounts nor other kinds of calls', () => {
  const { sent, call } = prepare();
  call(300, 'objects');
  call(300, 'commit');
  expect(sent.splice(0)).toHaveLength(WINDOWS.listing.alone + WINDOWS.change.alone);
  call(1, 'objects', 'quiet');
  call(1, 'look');
  call(1, 'claimBlocks');
  expect(sent).toHaveLength(3);
});

test('the window shrinks once another account is active, and all calls complete', async () => {
  const { sent, call } = prepare();
  const calls = [...call(1, 'look', 'quiet'), ...call(40, 'objects')];
  expect(sent).toHaveLength(1 + WINDOWS.listing.alone);
  while (sent.length > 0) {
    for (const { resolve } of sent.splice(0)) resolve('done');
    await nextTurn();
    expect(sent.length).toBeLessThanOrEqual(WINDOWS.listing.contended);
  }
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['done']));
});

test('queued calls fail with an outage, but not with the error of one record', async () => {
  const { sent, call } = prepare();
  const calls = call(40, 'objects');
  sent[0]!.reject(new ArchipelagoError('corrupt', 'a damaged page'));
  expect(await calls[0]).toBe('corrupt');
  sent[1]!.reject(new ArchipelagoError('timeout', 'no owner'));
  expect([await calls[1], await calls[39]]).toEqual(['timeout', 'unavailable']);
  expect(sent).toHaveLength(WINDOWS.listing.alone + 1);
});

test('a change that has waited too long is never sent, and frees its place', async () => {
  const { clock, sent, call } = prepare();
  const calls = call(40, 'removeAll');
  clock.advance(MAX_WAIT_MS + 1);
  sent.splice(0)[0]!.resolve('done');
  expect(await calls[39]).toBe('unavailable');
  expect(sent).toEqual([]);
  call(2, 'removeAll');
  expect(sent).toHaveLength(1);
});

test('only a few listings continue beyond their first page at a time', async () => {
  const request = { core: prepare(), resource: { account: 'busy' } };
  const gate = Promise.withResolvers<boolean>();
  const pages = Array<number>(40).fill(0);
  const listings = pages.map((_, at) => readPages(request, async () => ++pages[at]! === 1 || gate.promise));
  await readPages(request, async () => false);
  await nextTurn();
  expect(pages.filter((count) => count === 2)).toHaveLength(WINDOWS.longListing.alone);
  gate.resolve(false);
  await Promise.all(listings);
});

test('copies read a few chunks at a time, and close a source that they leave', async () => {
  const { scheduler } = prepare();
  const gate = Promise.withResolvers<Uint8Array>();
  let open = 0;
  async function* source() {
    open++;
    try {
      for (;;) yield await gate.promise;
    } finally {
      open--;
    }
  }
  const copies = Array.from({ length: 100 }, async () => {
    for await (const _ of scheduler.pace('busy', source())) break;
  });
  await nextTurn();
  expect(open).toBe(WINDOWS.chunk.alone);
  gate.resolve(new Uint8Array(1));
  await Promise.all(copies);
  expect(open).toBe(0);
});

test('the index owner finds the account in a change with an id, and none in malformed input', () => {
  expect(chargedAccount('once', { name: 'commit', request: { account: 'demo' } })).toBe('demo');
  for (const request of [null, {}, { request: { account: 7 } }]) expect(chargedAccount('once', request)).toBeNull();
});
