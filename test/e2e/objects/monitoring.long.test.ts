/** The metrics and the access log of a real object gateway, across a restart of its process. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { authenticate, isGatewayUp, run } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

requireTools(['curl'])('monitoring of the object gateway', () => {
  daemonTest('counts and logs requests, also after the gateway has crashed', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const [config, log] = ['node.toml', 'access.log'].map((name) => join(cluster.directory, 'n1', name)) as [
      string,
      string,
    ];
    await cluster.down();
    writeFileSync(config, readFileSync(config, 'utf8').replace('[objects]\n', '[objects]\naccessLog = "access.log"\n'));
    await cluster.up();
    const scrape = () => {
      const text = run('curl', ['-sf', '--unix-socket', cluster.node('n1').adminSocket, 'http://node/metrics']);
      return String(text)
        .split('\n')
        .filter((line) => line.startsWith('archipelago_object_'));
    };
    const loggedUploads = async (count: number) =>
      existsSync(log) && readFileSync(log, 'utf8').split('"user":"demo:anna","method":"PUT"').length - 1 === count;
    expect(scrape(), 'no gateway runs before the first user').toEqual([]);

    const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>(
      'account',
      'create',
      'demo',
      '--user',
      'anna',
    );
    await eventually('the gateway listens', () => isGatewayUp(authUrl));
    const anna = authenticate(authUrl, 'demo:anna', key);
    expect(anna.status('box', '-X', 'PUT')).toBe('201');
    await eventually('the request is logged', () => loggedUploads(1));
    expect(scrape()).toContain('archipelago_object_requests_total{op="put_container",status="201"} 1');

    const pid = cluster.filesPid('n1')!;
    process.kill(pid, 'SIGSTOP');
    try {
      expect(scrape()).toEqual(['archipelago_object_gateway_up 0']);
    } finally {
      process.kill(pid, 'SIGKILL');
    }
    await eventually(
      'a new gateway listens',
      async () => cluster.filesPid('n1') !== pid && (await isGatewayUp(authUrl)),
    );
    expect(anna.status('box', '-X', 'PUT')).toBe('202');
    await eventually('the log is continued', () => loggedUploads(2));
    const counts = scrape().filter((line) => /gateway_up|requests_total.*put_container/.test(line));
    expect(counts).toEqual([
      'archipelago_object_gateway_up 1',
      'archipelago_object_requests_total{op="put_container",status="202"} 1',
    ]);
  });
});
