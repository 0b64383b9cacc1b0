/** The client of the `objects` soak, against a correct gateway and against one that loses an object. */
import { expect, it, onTestFinished } from 'vitest';
import { Violation } from '../../chaos/checkers/checker.ts';
import { CONTAINER, FileClient } from '../../chaos/process/file-client.ts';
import { Prng, silentLog } from '../../src/base/index.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { objectsIn } from '../../src/objects/packed-list.ts';
import { newWorld, signedIn } from '../gateway/swift/world.ts';

const CHANGES = 150;

async function startSoak() {
  const token = (await signedIn())['anna']!;
  const sim = newWorld();
  const server = await startObjectServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    handler: sim.swift,
    log: silentLog,
  });
  onTestFinished(() => server.close());
  await sim.objects.changeContainer({ account: 'demo', container: CONTAINER, headers: {}, mayCreate: true });
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const storageUrls = [`http://127.0.0.1:${server.port}/v1/AUTH_demo`];
  const client = new FileClient({ name: 'c1', prng: new Prng(1), storageUrls, token, signal: stop.signal });
  const running = client.run();
  // The findings are checked below.
  running.catch(() => undefined);
  await expect.poll(() => client.acknowledged, { timeout: 60_000 }).toBeGreaterThan(CHANGES);
  return { ...sim, client, running, stop };
}

it('reports no violation for a correct gateway', async () => {
  const { client, running, stop } = await startSoak();
  stop.abort();
  await running;
  await client.audit(0);
  expect(client.counts).toMatchObject({ unknown: 0 });
  expect(Math.min(client.counts.copies, client.counts.deletions, client.counts.reads)).toBeGreaterThan(0);
});

it('detects a lost object', async () => {
  const { objects, running } = await startSoak();
  const query = { limit: 500, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
  const rows = objectsIn(await objects.objects({ account: 'demo', container: CONTAINER, query }));
  const doomed = rows.map((row) => ({ container: CONTAINER, name: 'name' in row ? row.name : null }));
  await objects.removeAll({ account: 'demo', doomed });
  await expect(running).rejects.toThrow(Violation);
});
