/**
 * Volumes as block devices on a host that runs shell commands: either this machine, whose kernel may lack a driver, or
 * a guest with Debian's kernel. Device helpers are started as `volume map` starts them.
 */
import { appendFileSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../src/setup/local/ports.ts';
import type { Cluster } from './cluster.ts';
import type { AtEnd } from './ending.ts';
import { run, runToEnd } from './programs.ts';
import { prepareLinux } from './qemu/linux.ts';
import { GuestShell } from './qemu/shell.ts';
import { eventually } from './wait.ts';

const DEVICE_HELPER = join(import.meta.dirname, '../../src/integrations/host-device/keeper.pl');

/** A failure may leave devices without a device helper. */
const CLEAN_UP = `cd "$1" || exit
umount --lazy mounted*
for record in [0-9]; do
  kill -KILL "$(sed -n 's/^keeper //p' "$record")"
  device=$(sed -n 's/^device //p' "$record")
  grep -qxF "$1/$record.disk" "/sys/block/\${device#/dev/}/loop/backing_file" && losetup --detach "$device"
  umount --lazy "$record.disk"
done
cd / && rm -r "$1"`;

export interface DeviceHost {
  readonly driver: 'nbd' | 'fuse';
  /** Whether a device survives the death of its device helper, and waits for the next one. */
  readonly outlivesKeeper: boolean;
  /** The path of the device helper on that host. */
  readonly helper: string;
  /** A directory for records and mount points. */
  readonly directory: string;
  /** The NBD address of a node, as seen from that host. */
  readonly server: string;
  /** Runs a one-line script and returns its output. Rejects if the last command fails. */
  run(script: string): Promise<string>;
}

/** Returns this machine as a host with devices at node n1. */
export function hostHere(atEnd: AtEnd, cluster: Cluster): DeviceHost {
  const directory = mkdtempSync(join(tmpdir(), 'mapped-'));
  atEnd(() => runToEnd('bash', ['-c', CLEAN_UP, 'bash', directory]));
  return {
    driver: 'fuse',
    outlivesKeeper: false,
    helper: DEVICE_HELPER,
    directory,
    server: cluster.node('n1').nbdSocket,
    run: async (script) => (await run('bash', ['-c', `exec 2>&1; mkext4() { mke2fs "$@"; }; ${script}`])).trim(),
  };
}

/** Restarts node n1 with a TCP port for NBD. Resolves to its address as a QEMU guest sees it. */
export async function serveGuests(cluster: Cluster): Promise<string> {
  const [port] = (await freePorts(1, '127.0.0.1')) as [number];
  await cluster.terminate('n1');
  appendFileSync(
    join(cluster.directory, 'n1', 'node.toml'),
    `\n[nbd]\nlisten = "127.0.0.1:${port}"\ninsecure = true\n`,
  );
  await cluster.start('n1');
  await cluster.ready('n1');
  return `10.0.2.2:${port}`;
}

/** Boots a guest as a host with devices at node n1. The node is restarted for this. */
export async function hostInGuest(atEnd: AtEnd, cluster: Cluster): Promise<DeviceHost> {
  const server = await serveGuests(cluster);
  const guest = await GuestShell.boot(atEnd, prepareLinux(mkdtempSync(join(cluster.directory, 'linux-'))));
  const directory = '/run/mapped';
  await guest.run(`mkdir -p ${directory}`);
  return {
    driver: 'nbd',
    outlivesKeeper: true,
    helper: '/bin/keeper.pl',
    directory,
    server,
    run: (script) => guest.run(script),
  };
}

/** Starts a device helper, and returns the path of its device. */
export async function startHelper(
  { driver, helper, directory, server, run }: DeviceHost,
  id: string,
  volume: string,
  readOnly = 'no',
): Promise<string> {
  const values = { driver: 'auto', directory, id, server, export: `device/${volume}`, readOnly };
  const words = Object.entries(values).map(([name, value]) => `${name} ${encodeURIComponent(value)}`);
  const out = `${directory}/${id}.out`;
  const output = await run(
    `rm -f ${out}; perl ${helper} ${words.join(' ')} > ${out} 2>&1 & while [ ! -s ${out} ] && kill -0 $!; ` +
      `do sleep 0.1; done; cat ${out}; rm ${out}`,
  );
  if (output !== 'ready') throw new Error(`no device for ${volume}: ${output}`);
  const chosen = await run(`sed -n 's/^driver //p' ${directory}/${id}`);
  if (chosen !== driver) throw new Error(`the driver of the device is ${chosen}, not ${driver}`);
  return decodeURIComponent(await run(`sed -n 's/^device //p' ${directory}/${id}`));
}

export async function signal(
  name: 'TERM' | 'KILL' | 'PIPE' | 'USR1',
  { directory, run }: DeviceHost,
  id: string,
): Promise<void> {
  await run(`kill -${name} $(sed -n 's/^keeper //p' ${directory}/${id})`);
}

/** Stops the device helper, and waits until the device is gone. */
export async function release(host: DeviceHost, id: string): Promise<void> {
  await signal('TERM', host, id);
  await host.run(`while [ -e ${host.directory}/${id} ]; do sleep 0.1; done`);
}

/** Writes numbers to files on a device, and syncs each file before the next. */
export class DeviceWriter {
  private readonly host: DeviceHost;
  private readonly device: string;
  private readonly place: string;
  private readonly log: string;

  private constructor(host: DeviceHost, device: string) {
    this.host = host;
    this.device = device;
    this.place = `${host.directory}/mounted-${device.slice(5)}`;
    this.log = `${this.place}.log`;
  }

  /** Creates a file system, mounts it, and starts writing. */
  static async start(host: DeviceHost, device: string): Promise<DeviceWriter> {
    const writer = new DeviceWriter(host, device);
    const { place, log } = writer;
    await host.run(`mkdir -p ${place}; mkext4 -q -t ext4 ${device} && mount ${device} ${place}`);
    const loop =
      `number=0; until [ -e ${log}.enough ]; do number=$((number + 1)); echo $number | dd of=${place}/$((number ` +
      `% 16)) conv=fsync 2> /dev/null || echo lost >> ${log}; echo $number >> ${log}; done; echo end >> ${log}`;
    await host.run(`rm -f ${log}.enough; echo 0 > ${log}; ((${loop}) > /dev/null 2>&1 &)`);
    return writer;
  }

  async written(): Promise<number> {
    return Number(await this.host.run(`grep -v [a-z] ${this.log} | tail -n 1`));
  }

  async progress(files: number): Promise<void> {
    const before = await this.written();
    await eventually(
      `${files} more files are written to ${this.device}`,
      async () => (await this.written()) >= before + files,
    );
  }

  /** Stops writing, unmounts, and returns the problems found. */
  async end(): Promise<string[]> {
    const { device, place, log } = this;
    const { run } = this.host;
    await run(`touch ${log}.enough; until grep -q end ${log}; do sleep 0.1; done; umount ${place}`);
    const failed = Number(await run(`grep -c lost ${log} || true`));
    const problems = failed > 0 ? [`${failed} files could not be written to ${device}`] : [];
    const output = await run(`e2fsck -fn ${device} || echo DAMAGED`);
    if (output.includes('DAMAGED')) problems.push(`the file system on ${device} is damaged: ${output}`);
    // Each of the last numbers must be in its file.
    const number = await this.written();
    const expected = Array.from({ length: Math.min(16, number) }, (_, back) => number - back);
    const names = expected.map((each) => each % 16).join(' ');
    const found = await run(
      `mount ${device} ${place}; for name in ${names}; do cat ${place}/$name; done; umount ${place}`,
    );
    if (found !== expected.join('\n'))
      problems.push(`numbers ${expected.join(' ')} are ${found.replaceAll('\n', ' ')} on ${device}`);
    return problems;
  }
}
