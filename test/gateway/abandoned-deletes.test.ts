/** A bulk delete can wait long in its account's queue, while its client gives up and uploads the objects again. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { DeleteObjectsCommand } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../src/daemon/clock.ts';
import { AccountScheduler, WINDOWS } from '../../src/objects/account-scheduler.ts';
import { type S3World, s3World } from './s3/world.ts';

const KEYS = Array.from({ length: 40 }, (_, number) => `key${number}`);

const DELETES = {
  S3({ anna }: S3World, abortSignal: AbortSignal) {
    const Objects = KEYS.map((Key) => ({ Key }));
    return anna.send(new DeleteObjectsCommand({ Bucket: 'bucket', Delete: { Objects } }), { abortSignal });
  },
  async Swift({ endpoint, users }: S3World, signal: AbortSignal) {
    const headers = { 'x-auth-token': (await users.add('demo:dora', 'owner'))['x-auth-token']! };
    const body = KEYS.map((key) => `bucket/${key}`).join('\n');
    return fetch(`${endpoint}/v1/AUTH_demo?bulk-delete`, { method: 'POST', headers, body, signal });
  },
};

it.each(['S3', 'Swift'] as const)('an abandoned %s request deletes nothing, and fails no other', async (protocol) => {
  const world = await s3World();
  const scheduler = new AccountScheduler(systemClock);
  Object.assign(world.core, { scheduler });
  const earlier = Array.from({ length: WINDOWS.longChange.alone }, () => Promise.withResolvers<void>());
  for (const { promise } of earlier) void scheduler.runLong('longChange', 'demo', () => promise);
  const runLong = vi.spyOn(scheduler, 'runLong');
  const accepted = Promise.withResolvers<unknown>();
  subscribe('http.server.request.start', accepted.resolve);
  onTestFinished(() => void unsubscribe('http.server.request.start', accepted.resolve));

  const client = new AbortController();
  const request = DELETES[protocol](world, client.signal);
  await vi.waitFor(() => expect(runLong).toHaveBeenCalled(), { interval: 1, timeout: 60_000 });
  const { socket } = (await accepted.promise) as { socket: Socket };
  client.abort();
  await Promise.allSettled([request, once(socket, 'close')]);

  await world.viaSwift({ method: 'PUT', path: 'demo/bucket/key0', body: 'new' });
  const later = scheduler.runLong('longChange', 'demo', async () => 'done');
  earlier[0]!.resolve();
  expect(await later).toBe('done');
  expect(await world.viaSwift({ method: 'GET', path: 'demo/bucket/key0' })).toMatchObject({ status: 200 });
});
