/** QEMU with the definition of `volume uri`. It sends no request by itself, so it reconnects only when asked. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { qemuIo } from './clients.ts';
import type { Cluster } from './cluster.ts';
import { atTestEnd } from './processes.ts';
import { eventually } from './wait.ts';

export async function startIdleGuest(cluster: Cluster, volume: string, ...uriOptions: string[]) {
  const command = ['volume', 'uri', volume, '--format', 'qemu', ...uriOptions];
  const { uri: disk } = await cluster.jsonVia<{ uri: string }>('n1', ...command);
  const { id } = await cluster.info(volume);
  const machine = ['-S', '-nodefaults', '-display', 'none', '-m', '16', '-monitor', 'stdio', '-blockdev', disk];
  const devices = ['-device', 'virtio-scsi-pci', '-device', `scsi-hd,id=d,drive=${JSON.parse(disk)['node-name']}`];
  const qemu = spawn('stdbuf', ['-oL', 'qemu-system-x86_64', ...machine, ...devices]);
  const closed = once(qemu, 'close');
  let output = '';
  qemu.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  let offset = 0;
  const guest = {
    /** Rejects unless the data arrives in the volume with which the guest has started. */
    async write(): Promise<void> {
      offset += 4096;
      qemu.stdin.write(`qemu-io -d d "write -f -P 7 ${offset} 4k"\n`);
      await eventually('the guest has written', () => output.includes(`at offset ${offset}`));
      await qemuIo(cluster.uri(`id:${id}`, 'n1'), `read -P 7 ${offset} 4k`);
    },
    async read(): Promise<void> {
      offset += 4096;
      qemu.stdin.write(`qemu-io -d d "read ${offset} 4k"\n`);
      await eventually('the guest has read', () => output.includes(`at offset ${offset}`));
    },
    /** Starts a write of the byte 7 at offset 0, which makes the guest try to reconnect. */
    startWrite: () => qemu.stdin.write('qemu-io -d d "write -f -P 7 0 4k"\n'),
    async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
      qemu.kill(signal);
      await closed;
    },
  };
  atTestEnd(() => guest.stop('SIGKILL'));
  await guest.write();
  return guest;
}
