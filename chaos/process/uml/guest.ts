/**
 * A guest with Debian's User-mode Linux kernel, for kernel features that this machine may lack. It needs root, but no
 * KVM. The guest has one CPU and no network device. It sees this machine's files at their usual paths, with the
 * packages of `download` on top, and keeps its changes in memory. Programs run natively, but system calls are slow.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import type { AtEnd } from '../ending.ts';
import { LEAVE_DEVICES } from '../hosts.ts';
import type { Ended } from '../programs.ts';

const PACKAGES = '/var/cache/archipelago-hosts/user-mode-linux';
const DISK_BYTES = 8 * 2 ** 30;
const CONSOLE_TAIL = 4000;

/** Scripts run as root under `bash -euo pipefail`, and may overlap. */
export interface UmlGuest {
  runToEnd(script: string): Promise<Ended>;
  /** Runs a script that must succeed, and returns its output. */
  run(script: string): Promise<string>;
}

/** `/dev/ubda` is the file `disk`, which is created empty if it is missing. `modprobe` finds the kernel's modules. */
export async function bootUml(atEnd: AtEnd, memoryGib = 4, disk?: string): Promise<UmlGuest> {
  const shared = mkdtempSync(join(tmpdir(), 'archipelago-uml-'));
  atEnd(() => rmSync(shared, { recursive: true, force: true }));
  const kernel = startKernel(shared, memoryGib, disk);
  let consoleText = '';
  for (const stream of [kernel.stdout!, kernel.stderr!])
    stream.on('data', (text: Buffer) => (consoleText = `${consoleText}${text}`.slice(-CONSOLE_TAIL)));
  const closed = once(kernel, 'close');
  atEnd(async () => {
    kernel.kill('SIGKILL');
    await closed;
  });

  const [requests, responses] = [kernel.stdio[3] as Duplex, kernel.stdio[4] as Duplex];
  // A script that is sent to a stopped guest fails in `statusOf`.
  requests.on('error', () => undefined);
  const waiting = new Map<string, (status: number) => void>();
  createInterface(responses).on('line', (line) => {
    const [name = '', status] = line.split(' ');
    waiting.get(name)?.(Number(status));
    waiting.delete(name);
  });
  const statusOf = (name: string) =>
    Promise.race([
      new Promise<number>((resolve) => waiting.set(name, resolve)),
      closed.then(() => Promise.reject(new Error(`the guest has stopped:\n${consoleText}`))),
    ]);
  await statusOf('boot');

  let scripts = 0;
  const runToEnd = async (script: string): Promise<Ended> => {
    const name = String(++scripts);
    const path = join(shared, name);
    writeFileSync(`${path}.sh`, script);
    requests.write(`${name}\n`);
    const status = await statusOf(name);
    return { status, stdout: readFileSync(`${path}.out`, 'utf8'), stderr: readFileSync(`${path}.err`, 'utf8') };
  };
  return {
    runToEnd,
    async run(script) {
      const { status, stdout, stderr } = await runToEnd(script);
      if (status !== 0) throw new Error(`${script}\nended with ${status}:\n${stdout}${stderr}`);
      return stdout;
    },
  };
}

function startKernel(shared: string, memoryGib: number, disk = join(shared, 'disk')) {
  writeFileSync(disk, '', { flag: 'a' });
  truncateSync(disk, DISK_BYTES);
  // The namespace ends all of the kernel's processes together. The kernel must not be its first process, which would
  // ignore signals, and it signals its whole process group when it halts.
  const confined = ['--pdeathsig=KILL', 'unshare', '--net', '--pid', '--fork', '--kill-child', '--mount-proc'];
  // Each system call of the guest switches between two processes, which takes half the time on one CPU.
  const cpu = readFileSync('/proc/self/stat', 'latin1').split(') ')[1]!.split(' ')[36]!;
  const kernel = [
    'taskset',
    '--cpu-list',
    cpu,
    'setsid',
    'sh',
    '-c',
    `${LEAVE_DEVICES}; "$@"; true`,
    'sh',
    `${PACKAGES}/usr/bin/linux.uml`,
  ];
  const parameters = [
    ...[`mem=${memoryGib}G`, 'quiet', `uml_dir=${shared}`, `ubd0=${disk}`],
    ...['root=/dev/root', 'rootfstype=hostfs', 'rootflags=/', 'ro'],
    ...['con=null', 'con0=null,fd:1', 'con1=fd:3,fd:4'],
    ...[`init=${import.meta.dirname}/init`, `PACKAGES=${PACKAGES}`, `SHARED=${shared}`],
  ];
  return spawn('setpriv', [...confined, ...kernel, ...parameters], {
    stdio: ['ignore', 'pipe', 'pipe', 'pipe', 'pipe'],
  });
}
