/** An index process whose copy of the feature level is behind catches up before it decides about shares. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL } from '../../src/registry/index.ts';
import { newSlowCluster } from '../services/slow-cluster.ts';

it.each(['entries', 'dataInbox'] as const)('ends the share of an emptied folder despite stalled %s', async (inbox) => {
  const { cluster, time, commit } = await newSlowCluster(LATEST_LEVEL - 1);
  const send = (node: string, method: string, path: string, headers: Record<string, string> = {}) =>
    cluster.nodes.get(node)!.gateway.request(method, path, headers);
  // The first request makes n1 the owner of the object index.
  await time.until(send('n1', 'PUT', '/box'));
  await time.until(send('n2', 'PUT', '/box/docs/a'));
  await time.until(send('n2', 'POST', '/box/docs/?update', { 'x-object-sharing': 'read=*' }));
  const sharingOf = async (path: string) => (await time.until(send('n2', 'HEAD', path))).headers['x-object-sharing'];
  expect(await sharingOf('/box/docs/a')).toBe('read=*');

  const delivery = cluster.nodes.get('n1')![inbox];
  delivery.stall();
  commit({ type: 'raiseLevel', level: LATEST_LEVEL });
  const deletion = send('n2', 'DELETE', '/box/docs/a');
  await time.pass(500);
  delivery.resume();
  expect((await time.until(deletion)).status).toBe(204);
  await time.until(send('n2', 'PUT', '/box/docs/b'));
  expect(await sharingOf('/box/docs/b')).toBeUndefined();
});
