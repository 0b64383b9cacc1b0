/** Imports through the real server and handlers, where the connection closes at each stage. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type Served, serve } from '../../gateway/admin/serve.ts';
import { waitFor } from '../../support/wait.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

let cluster: AccountCluster;
let served: Served;
let client: AdminClient;
/** The signal of the latest import's connection. */
let connection: AbortSignal;

beforeEach(async () => {
  cluster = await newAccountCluster();
  const { handlers } = cluster;
  const beginImport: typeof handlers.beginImport = (input, context) => {
    connection = context.signal;
    return handlers.beginImport(input, context);
  };
  served = await serve({ handlers: { ...handlers, beginImport } });
  client = new AdminClient(served.socketPath, systemClock);
});
afterEach(() => served.stop());

const begin = () => client.open('beginImport', { body: { name: 'disk', size: 512 } });
const finish = () => client.request('finishImport', { name: 'disk' });
const untilRemoved = () => waitFor(() => expect(cluster.registry.isTaken('disk')).toBe(false));

/** Starts an import, and closes its connection while `finishImport` waits for the registry. */
async function closeWhileFinishing() {
  const stream = await begin();
  const resume = cluster.calls.hold('finishImport');
  const finished = finish();
  await waitFor(() => expect(cluster.calls.count('finishImport')).toBe(1));
  await expect(finish()).rejects.toMatchObject({ code: 'in-use' });
  stream.close();
  await waitFor(() => expect(connection.aborted).toBe(true));
  return { finished, resume };
}

it('hides the volume until the import is finished, and then ends the response', async () => {
  const stream = await begin();
  expect(stream.value.uri).toBe('nbd+unix:///disk?socket=/run/nbd.sock');
  expect(await client.request('listVolumes')).toEqual([]);
  await expect(begin()).rejects.toMatchObject({ code: 'exists' });
  await finish();
  await waitFor(() => expect(stream.lost.aborted).toBe(true));
  expect(await client.request('listVolumes')).toMatchObject([{ name: 'disk' }]);
  await expect(finish()).rejects.toMatchObject({ code: 'not-found' });
});

it('removes the volume and frees its name when the connection closes', async () => {
  (await begin()).close();
  await untilRemoved();
  (await begin()).close();
});

it('keeps the volume when the connection closes while the import is being finished', async () => {
  const { finished, resume } = await closeWhileFinishing();
  resume();
  expect(await finished).toMatchObject({ name: 'disk' });
  expect(await client.request('listVolumes')).toMatchObject([{ name: 'disk' }]);
  expect(cluster.calls.count('remove')).toBe(0);
});

it('stays open after a failed finish', async () => {
  const stream = await begin();
  cluster.calls.fail('finishImport', 'unavailable');
  await expect(finish()).rejects.toMatchObject({ code: 'unavailable' });
  expect(await finish()).toMatchObject({ name: 'disk' });
  stream.close();
});
