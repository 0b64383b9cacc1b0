/** The CLI against a node's TLS listener, while another cluster runs on the same host. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { cli } from '../../gateway/cli/run.ts';
import { testNode } from '../../gateway/cli/test-node.ts';
import { selfSignedCertificate } from '../../sockets/certificate.ts';
import { createToken } from '../support/admin-ports.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { reconfigure } from '../support/jobs.ts';
import { atTestEnd, LAUNCHER, runToEnd } from '../support/processes.ts';

const HOST_ONLY = [
  'volume import /etc/hostname new',
  'volume export disk -',
  'volume map disk',
  'volume unmap disk',
  'volume mapped',
  'doctor',
  'down',
  'csi',
  'ganeti install --dir ganeti',
  'node prepare-shutdown',
];

describe('the CLI with ARCHIPELAGO_URL', () => {
  daemonTest('verifies the node, obeys its role, and never uses a local cluster', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const save = (name: string, text: string) => {
      writeFileSync(join(cluster.directory, name), text, { mode: 0o600 });
      return join(cluster.directory, name);
    };
    const { cert, key } = selfSignedCertificate();
    const [ca, port] = [save('cert.pem', cert), (await freePorts(1, '127.0.0.1'))[0]];
    const nbdAddress = `${loadConfig(join(cluster.directory, 'n1/node.toml')).objects!.host}:19989`;
    const http = `[http]\nlisten = "127.0.0.1:${port}"\ncert = "${ca}"\nkey = "${save('key.pem', key)}"`;
    await reconfigure(cluster, () => `${http}\n[nbd]\nlisten = "${nbdAddress}"\ninsecure = true`);
    const [token, readerToken] = [
      await createToken(cluster, 'ops', 'operator'),
      await createToken(cluster, 'ro', 'reader'),
    ];
    const local = await testNode();
    atTestEnd(local.stop);
    const settings = {
      ARCHIPELAGO_URL: `https://127.0.0.1:${port}/`,
      ARCHIPELAGO_TOKEN: token,
      ARCHIPELAGO_CA_FILE: ca,
    };
    const run = async (line: string, env: Record<string, string> = {}) => {
      const options = { socket: local.socketPath, cwd: cluster.directory, env: { ...settings, ...env } };
      const result = await cli(line.split(' '), options);
      expect(result.stdout + result.stderr).not.toContain(token);
      return result;
    };
    const failure = async (env: Record<string, string>, line = 'volume create other --size 1M') => {
      const { status, stderr } = await run(line, env);
      return `${status} ${stderr}`;
    };

    expect((await run('volume create disk --size 1M --json')).json).toMatchObject({ name: 'disk' });
    const fromFiles = { ARCHIPELAGO_TOKEN: '', ARCHIPELAGO_TOKEN_FILE: save('token', `${token}\n`) };
    const checked = await run('volume check disk --node n1', {
      ...fromFiles,
      ARCHIPELAGO_CA_FILE: '',
      NODE_EXTRA_CA_CERTS: ca,
    });
    expect([checked.status, checked.stderr]).toEqual([0, '']);
    expect((await run('job ls', { ARCHIPELAGO_TOKEN: readerToken })).stdout).toMatch(/check +disk +done .* ops /);
    expect((await run('volume uri disk')).stdout).toContain(`nbd://${nbdAddress}/pinned%2Fdisk%2F`);
    expect(await cluster.json('volume', 'uri', 'disk')).toEqual({ uri: cluster.uri('disk', 'n1') });

    const volumes = await cluster.admin('n1').request('listVolumes');
    const otherCa = save('other.pem', selfSignedCertificate().cert);
    const untrusted = /^1 .*is not trusted.*\nhint: set ARCHIPELAGO_CA_FILE/s;
    expect(await failure({ ARCHIPELAGO_CA_FILE: otherCa, NODE_TLS_REJECT_UNAUTHORIZED: '0' })).toMatch(untrusted);
    expect(await failure({ ARCHIPELAGO_URL: `https://localhost:${port}` })).toMatch(
      /not valid for 'localhost'.*127.0.0.1/s,
    );
    expect(await failure({ ARCHIPELAGO_URL: `http://127.0.0.1:${port}` })).toContain('it may expect https://');
    expect(await failure({ ARCHIPELAGO_TOKEN: `${token}x` })).toMatch(
      /^1 .*rejected the token.*\nhint: .*ARCHIPELAGO_TOKEN/,
    );
    expect(await failure({ ARCHIPELAGO_TOKEN: readerToken })).toMatch(/^1 .*needs the role 'operator'/);
    expect(await failure({}, 'volume lock disk --node n2')).toMatch(/^2 .*address of node n1, not of 'n2'/);

    const refusals = await Promise.all(HOST_ONLY.map((line) => failure({}, line)));
    for (const refusal of refusals) expect(refusal).toMatch(/^2 .*only with a node on this host/);
    const vlmc = await runToEnd(join(LAUNCHER, '../vlmc'), ['list'], {
      environment: { ...settings, ARCHIPELAGO_SOCKET: local.socketPath },
    });
    expect([vlmc.status, vlmc.stdout]).toEqual([255, expect.stringContaining('ARCHIPELAGO_URL is set')]);
    expect(await cluster.admin('n1').request('listVolumes')).toEqual(volumes);
    expect(local.admin.calls).toEqual([]);
    expect((await run(`volume ls --json --socket ${local.socketPath}`)).json).toEqual([]);
  });
});
