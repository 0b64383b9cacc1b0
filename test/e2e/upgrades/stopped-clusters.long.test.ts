import { expect } from 'vitest';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { requestObject } from '../../../chaos/process/file-service.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { logIn, unpackRecording } from '../support/recorded.ts';
import { eventually } from '../support/wait.ts';

const MAX = Number.MAX_SAFE_INTEGER;

/** A cycle fails while the index process is starting. */
const collectGarbage = (cluster: Cluster) =>
  eventually('garbage collection succeeds', async () => (await cluster.cli(['gc', 'run'])).status === 0);

requireTools(['qemu-io'])('a cluster that version 0.5.0 has stopped', () => {
  daemonTest('starts after GC has freed 8 PiB', async () => {
    const cluster = await unpackRecording('0.5.0', 'gc-overflow');
    await cluster.up();
    await collectGarbage(cluster);
    expect(await cluster.json('gc', 'status')).toMatchObject({ freedBytes: MAX });
    await qemuIo(cluster.uri('kept', 'n1'), 'read -P 0x11 0 1M');
  });

  daemonTest('serves its objects after an overlong account name, without a repair', async () => {
    const cluster = await unpackRecording('0.5.0', 'overlong-name');
    await cluster.up();
    const [service, body] = [await logIn(cluster), Buffer.from('content')];
    const download = () =>
      eventually('the gateway responds', async () => {
        const response = await requestObject(service, 0, 'box/kept', { method: 'GET', timeoutMs: 60_000 });
        return typeof response !== 'string' && response.status !== 503 && response;
      });
    expect(await download()).toMatchObject({ status: 200, body });
    const { key } = await cluster.json<{ key: string }>('account', 'create', 'second', '--operator');
    const login = await fetch(service.authUrls[0]!, { headers: { 'x-auth-user': 'second:admin', 'x-auth-key': key } });
    const storageUrls = [service.storageUrls[0] + 'o'.repeat(5000)];
    const operator = { storageUrls, token: login.headers.get('x-auth-token')! };
    const overlong = await requestObject(operator, 0, 'box', { method: 'PUT', timeoutMs: 60_000 });
    expect(overlong).toMatchObject({ status: 400 });
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
    await collectGarbage(cluster);
    expect(await download()).toMatchObject({ status: 200, body });
    expect(await cluster.status()).toMatchObject({ objectIndex: { state: 'serving' } });
  });
});
