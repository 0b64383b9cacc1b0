/** The load of real nodes, compared with fio's own figures: `/v1/load`, the metrics per volume, and `top`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { LoadView } from '../../../src/api/admin.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { quoted } from '../../../src/terminal/text.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { atTestEnd, LAUNCHER, run, runBeside } from '../support/processes.ts';
import { eventually, sleep } from '../support/wait.ts';

const HOSTILE = 'a"b\\c\u202e{x="1"}';

interface FioDirection {
  readonly iops: number;
  readonly total_ios: number;
  readonly io_bytes: number;
  readonly lat_ns: { readonly mean: number };
}

async function fio(uri: string, options: string): Promise<{ read: FioDirection; write: FioDirection }> {
  const common = ['--name=job', '--thread', '--output-format=json', '--ioengine=nbd', `--uri=${uri}`, '--size=16M'];
  const { status, stdout, stderr } = await runBeside('fio', [...common, ...options.split(' ')]);
  expect(status, stdout + stderr).toBe(0);
  return JSON.parse(stdout.slice(stdout.indexOf('{'))).jobs[0];
}

requireTools(['fio', 'qemu-io', 'promtool', 'script'])('the load of a cluster', () => {
  const cluster = shareCluster();
  const load = (node = 'n1') => cluster().admin(node).request('clusterLoad');
  const scrapeAll = async () =>
    (await Promise.all(cluster().names.map((node) => cluster().admin(node).metrics()))).join('');
  /** Sums the samples that begin with `archipelago_volume_START` and contain `label`. */
  const sum = (text: string, start: string, label = '') =>
    text
      .split('\n')
      .filter((line) => line.startsWith(`archipelago_volume_${start}`) && line.includes(label))
      .reduce((total, line) => total + Number(line.split(' ').at(-1)), 0);

  /** Runs `archipelago top` on a terminal, between two dumps of the terminal's settings. */
  function startTop(node: string) {
    const top = [process.execPath, LAUNCHER, 'top', '--socket', cluster().node(node).adminSocket].map(quoted).join(' ');
    const command = `stty cols 50 rows 12; stty -g; ${top}; echo "status $?"; stty -g`;
    const env = { ...process.env, TERM: 'xterm', SHELL: '/bin/sh' };
    const child = spawn('script', ['--quiet', '--command', command, '/dev/null'], { env });
    atTestEnd(() => child.kill());
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
    return {
      press: (keys: string) => child.stdin.write(keys),
      shows(text: string) {
        const from = output.length;
        return eventually(`top shows '${text}'`, () => output.includes(text, from));
      },
      ended: once(child, 'close').then(() => output),
    };
  }

  /** Runs three clients at fixed rates, while two nodes are asked for the load. */
  async function observeClients() {
    const limit = '--time_based --runtime=4';
    const jobs = Promise.all([
      fio(cluster().uri('disk', 'n1'), `--rw=write --bs=16k --rate_iops=20 ${limit}`),
      fio(cluster().uri('disk', 'n2'), `--rw=randread --bs=4k --rate_iops=60 ${limit}`),
      fio(cluster().uri('snap', 'n3'), `--rw=randread --bs=8k --rate_iops=40 ${limit}`),
    ]);
    let isRunning = true;
    const stop = () => {
      isRunning = false;
    };
    jobs.then(stop, stop);
    const views: LoadView[] = [];
    const observe = async (node: string, everyMs: number) => {
      for (; isRunning; await sleep(everyMs)) views.push(await load(node));
    };
    const [[writer, reader, snapshot]] = await Promise.all([jobs, observe('n1', 300), observe('n3', 700)]);
    return { writer, reader, snapshot, views };
  }

  it("has fio's totals, with clients on two nodes, a snapshot and a migration", async () => {
    await cluster().createVolume('disk', '16M', 'n3');
    await qemuIo(cluster().uri('disk', 'n3'), 'write -P 1 0 1M');
    await cluster()
      .admin('n3')
      .request('snapshotVolume', { name: 'disk', body: { name: 'snap' } });
    const before = await scrapeAll();
    const migrate = async () => {
      await eventually('the writer has the volume', async () => (await cluster().info('disk')).owner?.node === 'n1');
      await cluster().migrate('disk', 'n3');
    };
    const [{ writer, reader, snapshot }] = await Promise.all([observeClients(), migrate()]);

    const after = await scrapeAll();
    const growth = (start: string, op: string) => sum(after, start, `op="${op}"`) - sum(before, start, `op="${op}"`);
    for (const [volume, op, reported] of [
      ['disk', 'write', writer.write],
      ['disk', 'read', reader.read],
      ['snap', 'read', snapshot.read],
    ] as const) {
      expect(growth(`requests_total{volume="${volume}"`, op)).toBe(reported.total_ios);
      expect(growth(`bytes_total{volume="${volume}"`, op)).toBe(reported.io_bytes);
      // fio's latency also includes the time in the socket.
      const part =
        (growth(`request_seconds_total{volume="${volume}"`, op) * 1e9) / reported.total_ios / reported.lat_ns.mean;
      expect(part).toSatisfy((value) => value > 0.005 && value < 1);
    }
    expect(after).toMatch(/^archipelago_handover_pause_seconds_count [1-9]/m);
    expect(after).toMatch(/^archipelago_raft_proposals_total\{result="applied"\} [1-9]/m);
  });

  it("has fio's rates, for several observers", async () => {
    const hasRates = ({ volumes: [disk, snap], nodes, total }: LoadView) =>
      [
        [disk?.readIops, 60],
        [disk?.writeIops, 20],
        [disk?.writeBytesPerSecond, 20 * 16_384],
        [snap?.readBytesPerSecond, 40 * 8192],
        [nodes[2]?.readIops, 40],
        [total.readIops, 100],
      ].every(([rate = 0, expected]) => Math.abs(rate / expected! - 1) < 0.15) &&
      disk?.clients === 2 &&
      snap?.clients === 1;
    // After a stall, fio exceeds its rate to catch up. Only an undisturbed window has all the rates.
    const view = await eventually(
      'a view has the rates',
      async () => (await observeClients()).views.find(hasRates),
      180_000,
    );
    expect(view).toMatchObject({ volumes: [{ name: 'disk' }, { name: 'snap', owner: null }], missing: [] });
  });

  it('follows a rename, a revert and a removal in the metrics, and escapes the name', async () => {
    const { request } = cluster().admin('n1');
    const requests = sum(await scrapeAll(), 'requests_total{volume="disk"');
    expect(requests).toBeGreaterThan(0);
    await request('renameVolume', { name: 'disk', body: { name: HOSTILE } });
    await request('revertVolume', { name: HOSTILE, body: { snapshot: 'snap' } });
    const label = `volume=${JSON.stringify(HOSTILE)}`;
    expect(sum(await scrapeAll(), `requests_total{${label}`)).toBe(requests);
    const own = (await cluster().admin('n1').metrics())
      .split('\n')
      .filter((line) => line.includes('archipelago_volume_'));
    await run('promtool', ['check', 'metrics'], { input: `${own.join('\n')}\n` });
    await request('removeVolume', { name: HOSTILE });
    await eventually('its series are gone', async () => !(await scrapeAll()).includes(label));
  });

  it('is shown by `top`: once in a pipe, and live on a terminal, which it restores', async () => {
    await cluster().createVolume(HOSTILE, '16M', 'n2');
    // This job ends with the test.
    fio(cluster().uri(HOSTILE, 'n2'), '--rw=randread --rate_iops=50 --time_based --runtime=300').catch(() => undefined);
    const view = await eventually('the reads are reported', async () => {
      const sample = await cluster().json<LoadView>('top', '--limit', '1');
      return sample.volumes.some(({ name, readIops }) => name === HOSTILE && readIops > 0) && sample;
    });
    expect(view.volumes).toMatchObject([{ name: HOSTILE, owner: 'n2', clients: 1, writeLatencyMs: null }]);
    const text = await run(process.execPath, [LAUNCHER, 'top', '--socket', cluster().node('n1').adminSocket]);
    expect(text).toMatch(/^a"b\\c\\u\{202e\}\{x="1"\} +\d+ +0 .* n2 +1$/m);
    expect(text).not.toContain('\x1b');

    const top = startTop('n1');
    await top.shows('\\u{');
    top.press('l');
    await top.shows('W-LAT');
    top.press('\x03');
    const output = await top.ended;
    const [settings] = output.split('\r\n');
    expect(output).not.toContain('\u202e');
    expect(output.slice(output.lastIndexOf('\x1b[?7h'))).toBe(
      `\x1b[?7h\x1b[?25h\x1b[?1049lstatus 0\r\n${settings}\r\n`,
    );
  });

  it('names a stalled node and dead ones as missing, also without a quorum', async () => {
    const top = startTop('n3');
    await top.shows('total');
    const data = cluster().dataPid('n3')!;
    process.kill(data, 'SIGSTOP');
    await eventually('n3 is missing', async () => String((await load()).missing) === 'n3');
    await cluster().kill('n2', 'n3');
    await top.shows('Trying again');
    top.press('q');
    expect(await top.ended).toContain('status 0');
    const view = await eventually('n2 and n3 are missing', async () => {
      const sample = await load();
      return String(sample.missing) === 'n2,n3' && sample;
    });
    expect(view.nodes).toMatchObject([{ name: 'n1' }]);
  });

  it('starts from zero on a restarted node, which obeys `metrics.maxVolumes`', async () => {
    appendFileSync(nodePaths(cluster().directory, 'n2').config, '\n[metrics]\nmaxVolumes = 0\n');
    await cluster().start('n2');
    await cluster().ready('n2');
    const view = await eventually('n2 reports again', async () => {
      const sample = await load();
      return sample.nodes.length === 2 && sample;
    });
    expect(view.total).toMatchObject({ readIops: 0, readBytesPerSecond: 0, p99Ms: null });
    await qemuIo(cluster().uri('snap', 'n2'), 'read 0 64k');
    const text = await cluster().admin('n2').metrics();
    expect([sum(text, 'bytes_total{volume="/other"'), sum(text, 'bytes_total')]).toEqual([65_536, 65_536]);
  });
});
