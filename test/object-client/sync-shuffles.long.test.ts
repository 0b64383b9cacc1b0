/** Generated renames and exchanges under a quota, with a server that fails in the middle of the run. */
import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';
const NAMES = ['a', 'b', 'c', 'd/e', 'f'];
const CONTENTS = ['1', '22', '33', '4444', '55555555'];
const SEEDS = 12;

it.each([...Array(SEEDS).keys()])('seed %i loses no renamed content, and the next run completes', async (seed) => {
  let draws = 0;
  const below = (limit: number) => hash('md5', `${seed} ${draws++}`, 'buffer').readUInt16BE() % limit;
  const shuffled = (items: string[]) => {
    const rest = [...items];
    return items.map(() => rest.splice(below(rest.length), 1)[0]!);
  };
  const contents = shuffled(CONTENTS).slice(below(2));
  const tree = () =>
    Object.fromEntries(
      shuffled(NAMES)
        .slice(-contents.length)
        .map((name, i) => [name, contents[i]!]),
    );
  const [before, after] = [tree(), tree()];
  const { sync, request, store, write, read, intercept } = await startGateway();
  const quotaBytes = contents.join('').length + [0, 2, 99][seed % 3]!;
  await request('PUT', 'box', undefined, { 'x-container-meta-quota-bytes': String(quotaBytes) });
  await store(before);
  await sync(BOX, 'out');
  for (const [name, content] of Object.entries(after)) write({ [`in/${name}`]: content });
  for (const [from, to] of [
    ['in', BOX],
    [BOX, 'out'],
  ] as const) {
    let allowed = below(to === BOX ? 16 : 5);
    intercept(async ({ url }, handle) => (url.includes('box/') && allowed-- <= 0 ? text(500, 'Failed.') : handle()));
    await sync(from, to, { deletes: true }).catch((error) => expect(error.message).toContain('HTTP 500'));
    intercept();
    if (to === BOX) await sync(BOX, 'copy');
    expect(Object.values(read(to === BOX ? 'copy' : 'out')), to).toEqual(expect.arrayContaining(contents));
    expect(await sync(from, to, { deletes: true }), to).toMatchObject({ transferredBytes: 0 });
  }
  expect(read('out')).toEqual(after);
});
