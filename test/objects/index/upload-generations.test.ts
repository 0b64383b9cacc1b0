import { expect, test } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Generation } from '../../../src/base/index.ts';
import { KEPT_OPEN_MS, UploadGenerations } from '../../../src/objects/index/upload-generations.ts';
import { MAX_COMMAND_BYTES } from '../../../src/registry/codec.ts';

const generation = (number: number) => number as Generation;

/** The calls to the registry and the log, in order. */
function start({ given = [], over = [] }: { given?: Generation[]; over?: Generation[] } = {}) {
  const clock = new ManualClock();
  const asked: string[] = [];
  let last = 100;
  const generations = new UploadGenerations(
    {
      clock,
      open: async (count) => Array.from({ length: count }, () => generation(++last)),
      close: async (closed) => void asked.push(`close ${closed.join(' ')}`),
      settled: async () => void asked.push(`settled, ${given.filter((each) => generations.isOpen(each)).length} open`),
    },
    given,
    over,
  );
  return { clock, generations, asked };
}

test('each generation is issued once, and stays open while a gateway reports it', async () => {
  const { clock, generations, asked } = start();
  const [kept, left] = await Promise.all([generations.take(), generations.take()]);
  expect(kept).not.toBe(left);
  clock.advance(KEPT_OPEN_MS / 2);
  generations.keep([kept], []);
  clock.advance(KEPT_OPEN_MS / 2);
  await generations.closeUnneeded();
  expect([kept, left].map((each) => generations.isOpen(each))).toEqual([true, false]);
  expect(asked.at(-1)).toBe(`close ${left}`);
  generations.keep([left], []);
  expect(generations.isOpen(left), 'a closed generation stays closed').toBe(false);
});

test('a generation is closed only after all of its commits are in the log', async () => {
  const { clock, generations, asked } = start({ given: [generation(7)], over: [generation(3)] });
  await generations.closeUnneeded();
  expect(asked).toEqual(['settled, 1 open', 'close 3']);
  clock.advance(KEPT_OPEN_MS);
  await generations.closeUnneeded();
  expect(asked.slice(2), 'refused first, then settled, then closed').toEqual(['settled, 0 open', 'close 7']);
});

test('released generations are closed by the next run, and those of maps on request', async () => {
  const { clock, generations, asked } = start({ given: [generation(7)] });
  const [used, map] = [await generations.take(), await generations.takeForMap()];
  generations.keep([], [used]);
  expect(generations.isOpen(used)).toBe(false);
  await generations.closeUnneeded();
  expect(asked.at(-1)).toBe(`close ${used}`);
  await expect(generations.closeMaps(), 'the previous owner may have created maps').rejects.toMatchObject({
    code: 'unavailable',
  });
  expect(generations.isOpen(map)).toBe(true);
  generations.keep([generation(7)], []);
  await generations.closeMaps();
  expect(asked.at(-1)).toBe(`close ${map}`);
  expect(generations.isOpen(generation(7))).toBe(true);
  clock.advance(KEPT_OPEN_MS);
  await generations.closeUnneeded();
  expect(asked.at(-1)).toBe('close 7');
});

test('more generations than fit into one registry command are closed', async () => {
  const over = Array.from({ length: 5000 }, (_, place) => generation(2 ** 52 + place));
  const { generations, asked } = start({ over });
  await generations.closeUnneeded();
  const commands = asked.filter((call) => call.startsWith('close'));
  expect(commands.map(({ length }) => length < MAX_COMMAND_BYTES)).toEqual([true, true]);
  expect(commands.flatMap((call) => call.split(' ').slice(1).map(Number))).toEqual(over);
});
