/**
 * Tests the container image and docker-compose.yml of a clean clone. Images cannot be pulled here, so the base image is
 * built from this host's files.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { makeHostImage } from '../../../chaos/containers/host.ts';
import type { ClusterStatus } from '../../../chaos/process/cluster.ts';
import { checkInstalledDashboard } from '../../../chaos/process/dashboard.ts';
import { requireTools } from '../../support/tools.ts';
import { writeHereReadThere } from '../support/main-job.ts';
import { atTestEnd, LAUNCHER, run, runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const ROOT = join(import.meta.dirname, '../../..');
const NODES = ['c1', 'c2', 'c3'];
const BASE = 'archipelago-test-base';
/** Some 200 packages are fetched and unpacked, on a machine that may be busy. */
const TIMEOUT_MS = 8 * 60_000;

const suite = requireTools(['docker', 'docker-compose', 'git', 'npm', 'qemu-io']);

suite('a clean clone', () => {
  let clone: string;

  beforeAll(async () => {
    clone = mkdtempSync(join(tmpdir(), 'e2e-'));
    await run('git', ['clone', '--quiet', ROOT, clone]);
    await run('bash', [join(ROOT, 'scripts/base-image.sh'), BASE]);
    await run('docker', ['build', `--build-arg=BASE=${BASE}`, '--tag=archipelago', clone]);
  }, TIMEOUT_MS);

  afterAll(async () => {
    rmSync(clone, { recursive: true });
    await run('docker', ['image', 'rm', 'archipelago', BASE]);
  });

  it('builds an image that runs without root and has no development packages', async () => {
    const inside = (expression: string) =>
      run('docker', ['run', '--rm', '--entrypoint=node', 'archipelago', '--print', expression]);
    expect(await inside('process.getuid()')).toBe('1000\n');
    const packages = await inside("fs.readdirSync('/opt/archipelago/node_modules').join()");
    expect(packages.split(',')).toContain('libp2p');
    expect(packages.split(',')).not.toContain('vitest');
    expect(packages).not.toContain('node-linux');
    const bundler = "require('/opt/archipelago/src/gateway/dashboard/bundle.ts')";
    expect(await inside(`${bundler}.buildBundle('token').page.html`)).toContain('/main.js');
  });

  it('serves a volume from its containers, which stop cleanly', async () => {
    const inClone = { directory: clone, environment: { BASE, PWD: clone, ARCHIPELAGO_SOCKET: '' } };
    const compose = (...args: string[]) => run('docker-compose', args, inClone);
    const archipelago = (...args: string[]) => run(process.execPath, [LAUNCHER, ...args], inClone);
    const isReady = async () => {
      const { status, stdout } = await runToEnd(process.execPath, [LAUNCHER, 'cluster', 'status', '--json'], inClone);
      return status === 0 && (JSON.parse(stdout) as ClusterStatus).nodes.every(({ up, lease }) => up && lease);
    };

    atTestEnd(() => compose('down'));
    await compose('up', '--build', '--detach');
    await eventually('all nodes are ready', isReady, TIMEOUT_MS);
    await writeHereReadThere(archipelago);
    const data = join(clone, 'archipelago-data');
    const container = ['run', '--rm', '-i', '--network=host', `--volume=${data}:${data}`, `--workdir=${clone}`];
    await checkInstalledDashboard(atTestEnd, ['docker', ...container, 'archipelago'], {});

    await compose('stop');
    const containers = (await compose('ps', '--all', '--quiet')).trim().split('\n');
    const ends = await run('docker', ['inspect', '--format={{.State.Status}} {{.State.ExitCode}}', ...containers]);
    expect(ends.trim().split('\n')).toEqual(Array(5).fill('exited 0'));
  });

  // The Ceph image takes minutes to build, so this test substitutes one with this host's programs.
  it('serves a volume from the Ceph cluster of the compose file', async () => {
    await makeHostImage(atTestEnd, 'archipelago-ceph');
    const mounts = [
      '/usr:/usr:ro',
      '/etc:/etc:ro',
      `${ROOT}:/opt/archipelago:ro`,
      `${clone}/ceph-data:${clone}/ceph-data`,
    ];
    const service = { volumes: mounts, environment: { PATH: '/opt/archipelago/node_modules/.bin:/usr/bin' } };
    // The same entry point as in the real image.
    const node = { ...service, entrypoint: ['node', '/opt/archipelago/bin/archipelago.js'] };
    const services = { 'ceph-directory': service, ceph: service, 'ceph-setup': service, c1: node, c2: node, c3: node };
    writeFileSync(join(clone, 'host.json'), JSON.stringify({ version: '3.9', services }));

    const inClone = {
      directory: clone,
      environment: { PWD: clone, ARCHIPELAGO_SOCKET: join(clone, 'ceph-data/archipelago/n1/admin.sock') },
    };
    const compose = (...args: string[]) =>
      run(
        'docker-compose',
        ['--file', 'docker-compose.yml', '--file', 'host.json', '--profile', 'ceph', ...args],
        inClone,
      );
    const archipelago = (...args: string[]) => run(process.execPath, [LAUNCHER, ...args], inClone);
    atTestEnd(() => compose('down'));
    await compose('up', '--no-build', '--detach', ...NODES);
    await eventually('all nodes are ready', async () => {
      const { status, stdout } = await runToEnd(process.execPath, [LAUNCHER, 'cluster', 'status', '--json'], inClone);
      return status === 0 && (JSON.parse(stdout) as ClusterStatus).nodes.every(({ up, lease }) => up && lease);
    });
    expect(await archipelago('cluster', 'status')).toContain('rados maps and blocks');
    await writeHereReadThere(archipelago);
    await compose('stop');
    const ends = await run('docker', [
      'inspect',
      '--format={{.State.ExitCode}}',
      ...(await compose('ps', '--all', '--quiet')).trim().split('\n'),
    ]);
    expect(ends.trim().split('\n')).toEqual(Object.keys(services).map(() => '0'));
  });
});
