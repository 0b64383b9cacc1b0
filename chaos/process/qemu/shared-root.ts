/**
 * A guest with Debian's kernel that runs this machine's programs, from a read-only mount of its root. QEMU emulates the
 * CPU, so Node takes seconds to start.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AtEnd } from '../ending.ts';
import { eventually } from '../wait.ts';
import { prepareLinux } from './linux.ts';
import { GuestShell } from './shell.ts';

const MEMORY = '1G';
const POLL_MS = 2_000;
const MOUNT_ROOT = [
  'mount -t virtiofs -o ro root /mnt',
  'mount -t proc proc /mnt/proc',
  'mount -t sysfs sys /mnt/sys',
  'mount -t devtmpfs dev /mnt/dev',
  'mount -t tmpfs tmpfs /mnt/run',
].join(' && ');

/** Boots a guest, and runs a bash script that must succeed. Only /run is writable. Resolves to the output. */
export async function runInGuest(atEnd: AtEnd, script: string): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'guest-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  const [socket, scriptFile] = [join(directory, 'root.sock'), join(directory, 'script')];
  writeFileSync(scriptFile, `export PATH=/usr/sbin:/usr/bin; unset LD_LIBRARY_PATH PERL5LIB\n${script}`);
  const options = [`--socket-path=${socket}`, '-o', 'source=/,cache=always,sandbox=chroot'];
  const server = spawn('/usr/lib/qemu/virtiofsd', options, { stdio: 'ignore' });
  const closed = once(server, 'close');
  atEnd(async () => {
    server.kill('SIGKILL');
    await closed;
  });
  await eventually('virtiofsd listens', () => existsSync(socket));
  const guest = await GuestShell.boot(atEnd, prepareLinux(directory), [
    ...['-m', MEMORY, '-object', `memory-backend-memfd,id=memory,size=${MEMORY},share=on`],
    ...['-numa', 'node,memdev=memory', '-chardev', `socket,id=root,path=${socket}`],
    ...['-device', 'vhost-user-fs-pci,chardev=root,tag=root'],
  ]);
  await guest.run(MOUNT_ROOT);
  await guest.run(`(chroot /mnt /bin/bash -e ${scriptFile} < /dev/null > /output 2>&1; echo $? > /status) & true`);
  while ((await guest.run('cat /status 2> /dev/null || true')) === '') await sleep(POLL_MS);
  return guest.run('cat /output; test "$(cat /status)" = 0');
}
