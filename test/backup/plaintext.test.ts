/** A volume's first backup has no base of its own that could show that its location was encrypted. */
import { describe, expect, it } from 'vitest';
import { baseLabelOf, partLabelOf } from '../../src/backup/create/bases.ts';
import type { Target } from '../../src/backup/target/target.ts';
import { startNode } from './fake-node.ts';
import { imageOf } from './support.ts';

const otherSnapshot = (label: string) => ({
  listVolumes: ({ query }: { query: { origin?: string } }) =>
    query.origin === undefined ? [{ name: 'other@1', origin: 'other', labels: { [label]: '0'.repeat(16) } }] : [],
});

describe.each<[string, (target: Target) => Promise<object>]>([
  ["another volume's base", async (target) => otherSnapshot(await baseLabelOf(target, true))],
  ['a snapshot of a site backup', async (target) => otherSnapshot(await partLabelOf(target, true))],
  ['a schedule', async ({ name }) => ({ listSchedules: () => [{ name: 'nightly', target: name, encrypted: true }] })],
])('if %s records encryption', (_, routesOf) => {
  it.each([
    ['empty', 'not-found'],
    ['plain', 'conflict'],
  ])('a backup without a key writes nothing to a location that is %s', async (state, code) => {
    const { routes, context, files, backUp } = await startNode();
    if (state === 'plain') await context.target.identity.initialize();
    Object.assign(routes, await routesOf(context.target));
    const before = [...files.keys()];
    await expect(backUp(imageOf(1))).rejects.toMatchObject({ code, message: expect.stringContaining('encrypted') });
    expect([...files.keys()]).toEqual(before);
  });
});
