/** Uploads by hashmap on three nodes, with each user at another gateway. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { BLOCK, hashmapOf } from '../../gateway/swift/pithos.ts';
import { startCluster } from '../support/cluster.ts';
import { pithosUser } from '../support/pithos.ts';
import { eventually } from '../support/wait.ts';

it('grants no access by hash, keeps posted blocks through a failover and GC, and frees everything', async () => {
  const cluster = await startCluster();
  const anna = await pithosUser(cluster, 'n1', 'demo:anna');
  const bob = await pithosUser(cluster, 'n2', 'other:bob');
  const carl = await pithosUser(cluster, 'n3', 'demo:carl', '--member');
  await anna.request('PUT', 'demo/private');
  await anna.request('PUT', 'demo/inbox', { 'x-container-write': 'demo:carl,other' });
  await bob.request('PUT', 'other/box');
  const content = Buffer.concat([randomBytes(9 * BLOCK), Buffer.alloc(BLOCK), randomBytes(1000)]);
  const withoutZeros = hashmapOf(content).hashes.toSpliced(9, 1);
  expect((await anna.request('PUT', 'demo/private/image', {}, content)).status).toBe(201);
  expect(await (await anna.request('GET', 'demo/private/image?hashmap')).json()).toMatchObject(hashmapOf(content));

  const attempts = [
    [bob, 'other/box/image'],
    [bob, 'demo/inbox/bob'],
    [carl, 'demo/inbox/carl'],
  ] as const;
  for (const [user, path] of attempts) expect(await user.putHashmap(path, content)).toEqual(withoutZeros);

  // A new owner of the object index refuses `--now` at first.
  const collectNow = () =>
    eventually('garbage collection runs', async () => (await cluster.cli(['gc', 'run', '--now'])).error === null);
  await Promise.all([bob.post(content), carl.post(content)]);
  await anna.request('DELETE', 'demo/private/image');
  for (const name of cluster.names) {
    const pid = cluster.indexPid(name);
    if (pid !== null) process.kill(pid, 'SIGKILL');
  }
  await collectNow();
  for (const [user, path] of attempts) {
    expect(await user.putHashmap(path, content)).toBe(201);
    await collectNow();
  }
  expect((await anna.read('demo/inbox/carl')).equals(content)).toBe(true);
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });

  for (const [user, path] of attempts) expect((await user.request('DELETE', path)).status).toBe(204);
  await collectNow();
  // Each of the three users has written the content once.
  const { freedBytes } = await cluster.json<{ freedBytes: number }>('gc', 'status');
  expect(freedBytes).toBeGreaterThanOrEqual(3 * 9 * BLOCK);
}, 300_000);
