/**
 * A daemon that cannot serve the admin API on TCP must exit with the reason, so that its service manager can restart
 * it.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

daemonTest('a daemon exits after a failed start, whatever it has opened by then', async () => {
  const cluster = await startCluster({ nodes: 1 });
  await cluster.down();
  const config = join(cluster.directory, 'n1', 'node.toml');
  const before = readFileSync(config, 'utf8');
  const taken = createServer().listen(0, '127.0.0.1');
  await new Promise((resolve) => taken.once('listening', resolve));
  const { port } = taken.address() as { port: number };
  const token = join(cluster.directory, 'token');
  const startWith = (tokenFile: string) => {
    writeFileSync(config, before);
    appendFileSync(config, `\n[http]\nlisten = "127.0.0.1:${port}"\ntokenFile = "${tokenFile}"\n`);
    return cluster.cli(['node', 'start', '--config', config], { signal: AbortSignal.timeout(60_000) });
  };
  expect(await startWith('nowhere')).toMatchObject({
    status: 3,
    error: { code: 'not-found', message: expect.stringContaining('http.tokenFile') },
  });
  writeFileSync(token, '\n', { mode: 0o600 });
  expect(await startWith(token)).toMatchObject({ status: 2, error: { message: expect.stringContaining('is empty') } });
  writeFileSync(token, 'secret\n');
  expect(await startWith(token)).toMatchObject({
    status: 4,
    error: { code: 'in-use', message: expect.stringContaining(String(port)) },
  });
  taken.close();
  writeFileSync(config, before);
  await cluster.up();
});
