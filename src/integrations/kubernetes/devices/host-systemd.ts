/** The systemd of the host, from a privileged pod that shares the host's PID namespace. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { tryRun } from '../../host-device/programs.ts';

const ON_HOST = ['--target=1', '--mount', '--'];
const LOGIND = ['org.freedesktop.login1', '/org/freedesktop/login1', 'org.freedesktop.login1.Manager'];
/** The units of kubelet in common distributions. systemd ignores those that a host lacks. */
const KUBELETS = ['kubelet', 'k3s', 'k3s-agent', 'rke2-server', 'rke2-agent', 'k0sworker', 'k0scontroller'];

/** systemd stops the scope after kubelet, and before the network, the mounts and the runtime that keeps our log. */
const SCOPE = [
  '--scope',
  '--quiet',
  '--collect',
  '--description=Archipelago volumes of this host',
  '--property=TimeoutStopSec=5min',
  '--property=After=network.target network-online.target local-fs.target remote-fs.target',
  '--property=After=containerd.service crio.service',
  `--property=Before=${KUBELETS.map((name) => `${name}.service`).join(' ')}`,
];
/** Reports SIGTERM, and ends only with its standard input. So it never outlives the pod. */
const SENTINEL = "exec 3<&0; trap '' TERM; cat <&3 & trap 'echo stopping' TERM; wait; wait";

export const tryRunOnHost = (...command: string[]) => tryRun('nsenter', ...ON_HOST, ...command);

export const hasSystemd = () => existsSync('/proc/1/root/run/systemd/system');

/** Also true while kubelet's graceful shutdown delays that of systemd. */
export async function isHostShuttingDown(): Promise<boolean> {
  if (!hasSystemd()) return false;
  const outputOf = async (...command: string[]) => (await tryRunOnHost(...command)).output;
  if ((await outputOf('systemctl', 'is-system-running')) === 'stopping') return true;
  return (await outputOf('busctl', '--timeout=5', 'get-property', ...LOGIND, 'PreparingForShutdown')) === 'b true';
}

/**
 * Makes the host's next shutdown wait for `work`, while the network and the mounts still exist. Resolves when that work
 * is done, and rejects if the scope ends without it.
 */
export async function delayShutdown(work: () => Promise<void>): Promise<void> {
  const sentinel = spawn('nsenter', [...ON_HOST, 'systemd-run', ...SCOPE, '/bin/sh', '-c', SENTINEL]);
  let complaint = '';
  sentinel.stderr.setEncoding('utf8').on('data', (text: string) => {
    complaint += text;
  });
  await once(sentinel, 'spawn');
  try {
    for await (const line of createInterface({ input: sentinel.stdout })) if (line === 'stopping') return await work();
  } finally {
    sentinel.stdin.destroy();
  }
  throw new Error(complaint.trim() || 'the systemd scope has ended');
}
