/** Upload generations while registry commands and journal syncs are slow or fail. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { UploadGenerations } from '../../../src/objects/index/upload-generations.ts';
import { Interceptor, settle, stateOf, TestClock } from '../support.ts';

const INHERITED = 7 as Generation;

let clock: TestClock;
let calls: Interceptor;
let closed: Generation[][];
let generations: UploadGenerations;

beforeEach(() => {
  let last = 100;
  [clock, calls, closed] = [new TestClock(), new Interceptor(), []];
  clock.advance(3_600_000);
  const open = (count: number) => calls.run('open', () => Array.from({ length: count }, () => ++last as Generation));
  const close = (list: readonly Generation[]) => calls.run('close', () => closed.push([...list]));
  generations = new UploadGenerations(
    { clock, open, close, settled: () => calls.run('settled', () => undefined) },
    [INHERITED],
    [],
  );
});

describe('upload generations', () => {
  it('are opened in batches, and accept commits only once they are handed out', async () => {
    const first = await generations.take();
    expect(generations.isOpen((first + 1) as Generation)).toBe(false);
    const others = await Promise.all(Array.from({ length: 15 }, () => generations.take()));
    expect([new Set([first, ...others]).size, calls.count('open')]).toEqual([16, 1]);
  });

  it('stay open for exactly a minute after they were inherited, handed out or reported', async () => {
    const [taken, reported] = [await generations.take(), await generations.take()];
    clock.advance(59_999);
    generations.keep([reported], []);
    await generations.closeUnneeded();
    expect(calls.started, 'nothing is synced or proposed').toEqual(['open']);
    clock.advance(1);
    await generations.closeUnneeded();
    clock.advance(59_999);
    await generations.closeUnneeded();
    expect(closed).toEqual([[INHERITED, taken], [reported]]);
  });

  it('are not closed by the release of one that was never handed out', async () => {
    generations.keep([], [((await generations.take()) + 1) as Generation]);
    await generations.closeUnneeded();
    expect(closed).toEqual([]);
  });

  it.each(['settled', 'close'])('that are released during a slow %s call wait for the next sync', async (call) => {
    const later = await generations.take();
    generations.keep([], [INHERITED]);
    const resume = calls.hold(call);
    const closing = generations.closeUnneeded();
    await settle();
    generations.keep([], [later]);
    expect(closed).toEqual([]);
    resume();
    await closing;
    await generations.closeUnneeded();
    expect(closed).toEqual([[INHERITED], [later]]);
  });

  it.each(['settled', 'close'])('are closed by the next attempt after a failed %s call', async (call) => {
    generations.keep([], [INHERITED]);
    calls.fail(call);
    expect([await stateOf(generations.closeMaps()), closed]).toEqual(['io-error', []]);
    await generations.closeUnneeded();
    expect(closed).toEqual([[INHERITED]]);
  });

  it('of uploads stay open when those of block maps are closed', async () => {
    const [upload, map] = [await generations.take(), await generations.takeForMap()];
    generations.keep([INHERITED], []);
    await generations.closeMaps();
    expect([closed, generations.isOpen(upload), generations.isOpen(map)]).toEqual([[[map]], true, false]);
  });
});
