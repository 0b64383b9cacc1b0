/** An admin port without TLS, before and after the end of an upgrade. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { createToken } from '../support/admin-ports.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';

daemonTest('`cluster upgrade` lists the port, which then serves only readers without http.insecure', async () => {
  const cluster = await prepareCluster(atTestEnd);
  await cluster.up('--nodes', '1', '--keep-level');
  const [admin, reader] = [await createToken(cluster, 'anna', 'admin'), await createToken(cluster, 'bob', 'reader')];
  const file = join(cluster.directory, 'n1', 'node.toml');
  const { host } = loadConfig(file).objects!;
  const restartWith = async (lines: string) => {
    await cluster.down();
    appendFileSync(file, lines);
    await cluster.up('--keep-level');
  };
  const statusOf = async (token: string) =>
    (await fetch(`http://${host}:19990/v1/volumes`, { headers: { authorization: `Bearer ${token}` } })).status;
  // The node does not take this form of its loopback address for one.
  const mapped = new URL(`http://[::ffff:${host}]`).hostname;
  await restartWith(`\n[http]\nlisten = "${mapped}:19990"\n`);
  expect(await statusOf(admin)).toBe(200);

  const change = { code: 'admin-ports', affected: [expect.stringMatching(/:19990 of node n1$/)] };
  const listing = { changes: expect.arrayContaining([expect.objectContaining(change)]) };
  expect(await cluster.json('cluster', 'upgrade')).toMatchObject(listing);
  expect(await cluster.json('cluster', 'upgrade', '--finish')).toMatchObject(listing);
  expect([await statusOf(admin), await statusOf(reader)]).toEqual([403, 200]);

  await restartWith('insecure = true\n');
  expect(await statusOf(admin)).toBe(200);
});
