/** A close with conditions, by which several controllers of one platform share the opens of a volume. */
import { expect, test } from 'vitest';
import { FEATURES } from '../../../src/base/index.ts';
import { newSlowCluster } from '../slow-cluster.ts';

const OPEN = { name: 'disk', body: { shared: true, sticky: true, node: 'n3' } };

async function openDisk(level: number = FEATURES.conditionalClose) {
  const cluster = await newSlowCluster(level);
  const show = () => cluster.api('volumeInfo', { name: 'disk', query: { revision: true } });
  const request = (conditions: object) => ({ name: 'disk', query: { node: 'n3', ifOpen: true, ...conditions } });
  await cluster.api('openVolume', OPEN);
  return {
    ...cluster,
    show,
    request,
    close: (conditions: object) => cluster.api('closeVolume', request(conditions)),
    openNodes: async () => (await show()).hold.nodes,
  };
}

test('a repeated open and a label each change the revision', async () => {
  const { api, show, close, openNodes } = await openDisk();
  for (const change of [() => api('openVolume', OPEN), () => api('labelVolume', { name: 'disk', body: { a: 'b' } })]) {
    const { revision } = await show();
    await change();
    await expect(close({ ifRevision: revision })).rejects.toMatchObject({ code: 'conflict' });
  }
  expect(await openNodes()).toEqual(['n3']);
});

test('a close at the current revision fences a client, and can be repeated', async () => {
  const { attach, show, close } = await openDisk();
  await attach('n3');
  const { revision } = await show();
  expect(await close({ ifRevision: revision })).toMatchObject({ nodes: [], fenced: ['n3'] });
  expect(await close({ ifRevision: revision })).toMatchObject({ nodes: [] });
});

test('an open that overtakes the close on its way to the registry stays', async () => {
  const { api, start, hold, time, show, request, openNodes } = await openDisk();
  const closing = start('closeVolume', request({ ifRevision: (await show()).revision })).catch((error) => error);
  const proposal = await hold('propose close');
  await api('openVolume', OPEN);
  proposal.deliver();
  expect(await time.until(closing)).toMatchObject({ code: 'conflict' });
  expect(await openNodes()).toEqual(['n3']);
});

test('`ifUnused` counts only the clients of the named node', async () => {
  const { api, attach, close, openNodes } = await openDisk();
  await api('openVolume', { ...OPEN, body: { ...OPEN.body, node: 'n1' } });
  await attach('n1');
  await expect(close({ node: 'n1', ifUnused: true })).rejects.toMatchObject({ code: 'in-use' });
  await close({ ifUnused: true });
  expect(await openNodes()).toEqual(['n1']);
});

test('`ifUnused` keeps the open of a node that does not respond', async () => {
  const { failures, close, openNodes } = await openDisk();
  failures.set('n3', 'unavailable');
  await expect(close({ ifUnused: true })).rejects.toMatchObject({ code: 'in-use' });
  expect(await openNodes()).toEqual(['n3']);
});

test('below its level, a volume shows no revision, and conditions are refused', async () => {
  const { show, close } = await openDisk(FEATURES.conditionalClose - 1);
  expect(await show()).not.toHaveProperty('revision');
  await expect(close({ ifUnused: true })).rejects.toThrow('needs feature level');
});
