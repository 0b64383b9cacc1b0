/**
 * A GlusterFS volume on this machine, with mounts that each have their own caches, as separate hosts would. The server
 * and the clients are configured by volume graphs, without the management daemon and without the data caches that it
 * would add to a client. Requires root.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../src/setup/local/ports.ts';
import type { AtEnd } from './ending.ts';
import { run, runToEnd } from './programs.ts';
import { eventually } from './wait.ts';

const LOOPBACK = '127.0.0.1';
const BRICK = 'brick';

/** The mount options that make one host's changes visible to the others. */
const COHERENT = ['--direct-io-mode=enable', '--attribute-timeout=0', '--entry-timeout=0', '--negative-timeout=0'];

export class GlusterVolume {
  private readonly directory: string;
  private readonly atEnd: AtEnd;

  /** Use `startGluster`. */
  constructor(directory: string, atEnd: AtEnd) {
    this.directory = directory;
    this.atEnd = atEnd;
  }

  /** Creates `path` and mounts the volume there. With `cached`, the mount uses the default options. */
  async mount(path: string, options: { readonly cached?: boolean } = {}): Promise<void> {
    mkdirSync(path, { recursive: true });
    const log = join(this.directory, 'client.log');
    await run('glusterfs', [
      `--volfile=${this.directory}/client.vol`,
      `--log-file=${log}`,
      ...(options.cached ? [] : COHERENT),
      path,
    ]);
    this.atEnd(() => run('umount', ['--lazy', path]).then(() => undefined));
  }

  /** Fills all free space, or frees it again. */
  async setFull(full: boolean): Promise<void> {
    const filler = join(this.directory, 'filler');
    rmSync(filler, { force: true });
    // The fill ends when no space is left, whichever process used the rest.
    if (full) await runToEnd('sh', ['-c', 'cat /dev/zero > "$0"', filler]);
  }
}

/**
 * Starts a volume, and registers its cleanup with `atEnd`. With `diskBytes`, it gets its own in-memory disk that can be
 * filled.
 */
export async function startGluster(atEnd: AtEnd, diskBytes: number | null = null): Promise<GlusterVolume> {
  const directory = mkdtempSync(join(tmpdir(), 'gluster-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  if (diskBytes !== null) {
    await run('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes}`, 'tmpfs', directory]);
    atEnd(() => run('umount', ['--lazy', directory]));
  }
  const [port = 0] = await freePorts(1, LOOPBACK);
  mkdirSync(join(directory, BRICK));
  writeFileSync(join(directory, 'server.vol'), serverGraph(join(directory, BRICK), port));
  writeFileSync(join(directory, 'client.vol'), clientGraph(port));
  const log = join(directory, 'server.log');
  const server = spawn('glusterfsd', ['--no-daemon', `--volfile=${directory}/server.vol`, `--log-file=${log}`], {
    stdio: 'ignore',
  });
  atEnd(async () => {
    if (server.exitCode !== null || server.signalCode !== null) return;
    const ended = once(server, 'exit');
    server.kill('SIGKILL');
    await ended;
  });
  await eventually('the server of the GlusterFS volume listens', async () => {
    if (server.exitCode !== null)
      throw new Error(`glusterfsd ended with ${server.exitCode}:\n${readFileSync(log, 'utf8')}`);
    return accepts(port);
  });
  return new GlusterVolume(directory, atEnd);
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, LOOPBACK, () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
}

const serverGraph = (brick: string, port: number) => `
volume posix
  type storage/posix
  option directory ${brick}
end-volume
volume locks
  type features/locks
  subvolumes posix
end-volume
volume ${BRICK}
  type performance/io-threads
  subvolumes locks
end-volume
volume server
  type protocol/server
  option transport-type tcp
  option transport.socket.bind-address ${LOOPBACK}
  option transport.socket.listen-port ${port}
  option auth.addr.${BRICK}.allow ${LOOPBACK}
  subvolumes ${BRICK}
end-volume
`;

const clientGraph = (port: number) => `
volume client
  type protocol/client
  option transport-type tcp
  option remote-host ${LOOPBACK}
  option remote-port ${port}
  option remote-subvolume ${BRICK}
end-volume
`;
