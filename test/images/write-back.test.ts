import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { nextTurn } from '../../src/base/index.ts';
import { withWriteBack } from '../../src/images/write-back.ts';

function start(datasync = vi.fn(async () => undefined)) {
  const [clock, writing, onEnd] = [new ManualClock(), Promise.withResolvers<void>(), vi.fn()];
  const result = withWriteBack({ datasync }, clock, writing.promise);
  result.then(onEnd, onEnd);
  const passSecond = async () => {
    await nextTurn();
    clock.advance(1000);
    await nextTurn();
  };
  return { datasync, writing, onEnd, result, passSecond };
}

it('syncs repeatedly while the file is written, and not afterwards', async () => {
  const { datasync, writing, result, passSecond } = start();
  await passSecond();
  expect(datasync).toHaveBeenCalledTimes(2);
  writing.resolve();
  await result;
  await passSecond();
  expect(datasync).toHaveBeenCalledTimes(2);
});

it('reports a failed sync, but only after the writer has ended', async () => {
  const { writing, onEnd, result, passSecond } = start(vi.fn(() => Promise.reject(new Error('sync failed'))));
  await passSecond();
  expect(onEnd).not.toHaveBeenCalled();
  writing.resolve();
  await expect(result).rejects.toThrow('sync failed');
});

it('reports a sync that fails after the last write', async () => {
  const sync = Promise.withResolvers<undefined>();
  const { writing, result, passSecond } = start(vi.fn(() => sync.promise));
  writing.resolve();
  await passSecond();
  sync.reject(new Error('sync failed'));
  await expect(result).rejects.toThrow('sync failed');
});

it("prefers the writer's failure, which may be a cancellation", async () => {
  const { writing, result } = start(vi.fn(() => Promise.reject(new Error('sync failed'))));
  writing.reject(new Error('cancelled'));
  await expect(result).rejects.toThrow('cancelled');
});
