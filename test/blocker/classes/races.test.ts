/** Interleavings of moves that are too rare for the simulator to reach reliably. */
import { expect, it } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { MemoryContent, openMemoryStore } from '../../../src/blocker/index.ts';

const NAME = { generation: 1 as Generation, index: 0 };
const [GOOD, DAMAGED] = [Uint8Array.of(1), Uint8Array.of(2)];
const admit = async () => undefined;

/** The pool of the class `cold` is `slow`. */
async function setUp(className: string, bytes: Uint8Array) {
  const content = new MemoryContent();
  /** Each operation of the process waits for `before`. */
  const open = (before: (pool?: string) => unknown = () => undefined) =>
    openMemoryStore({ hasClasses: true, content, defer: (run, pool) => void Promise.resolve(before(pool)).then(run) });
  await open().classes!.add({ name: 'cold', pool: 'slow' });
  await open().writeBlock(NAME.generation, NAME.index, bytes, className);
  const byteIn = (pool: string) => {
    const [object, byte] = [content.pool(pool).find(NAME), new Uint8Array(1)];
    object?.bytes.read(0, byte);
    return object === undefined ? null : byte[0];
  };
  return { content, open, byteIn };
}

it.each([1, 2, 4, 9])('finds an object that %i paused runs move between the probes of each round', async (count) => {
  const { open, byteIn } = await setUp('default', GOOD);
  const movers: { move: (name: typeof NAME, wait: typeof admit) => Promise<unknown> }[] = [];
  for (let run = 1; run <= count; run++)
    movers.push(await open().classes!.beginMove(run % 2 === 1 ? 'cold' : 'default', run as Generation));
  const reader = open((pool) => pool !== undefined && byteIn(pool) !== null && movers.shift()?.move(NAME, admit));
  await reader.classes!.list();
  expect(await reader.classes!.locate(NAME)).not.toBeNull();
  expect(movers).toEqual([]);
});

it('heals a copy again that a run has replaced during the healing', async () => {
  const { content, open, byteIn } = await setUp('cold', DAMAGED);
  content.defaultPool.restore(NAME, DAMAGED);
  const movers = [await open().classes!.beginMove('default', 1 as Generation)];
  const healer = open(() => byteIn('blocks') === GOOD[0] && movers.shift()?.move(NAME, admit));
  await healer.restoreBlock(NAME, GOOD);
  expect(movers).toEqual([]);
  expect(byteIn('blocks')).toBe(GOOD[0]);
});

it('keeps the copy of an overtaken run if the later run has its own in a removed class', async () => {
  const { open, byteIn } = await setUp('default', GOOD);
  const operator = open().classes!;
  const earlier = await open().classes!.beginMove('default', 1 as Generation);
  const later = await open().classes!.beginMove('cold', 2 as Generation);
  const closedAt = await operator.close('cold');
  expect(await operator.countObjects('cold', 1)).toBe(0);
  await expect(later.move(NAME, admit)).rejects.toMatchObject({ code: 'conflict' });
  await Promise.allSettled([earlier.move(NAME, admit)]);
  await operator.remove('cold', closedAt!);
  expect(byteIn('blocks')).toBe(GOOD[0]);
});
