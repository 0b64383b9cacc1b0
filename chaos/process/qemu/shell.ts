/**
 * A guest with Debian's kernel and a shell on its serial port. It reaches the host's loopback interface at 10.0.2.2.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { AtEnd } from '../ending.ts';
import { eventually } from '../wait.ts';
import type { LinuxImage } from './linux.ts';

export const SHELL_BOOT_OPTIONS = 'console=ttyS0 quiet panic=-1 no_timer_check';
const BOOT_TIMEOUT_MS = 180_000;
const COMMAND_TIMEOUT_MS = 180_000;

export class GuestShell {
  private readonly child: ChildProcess;
  private output = '';
  private commands = 0;

  /** `child` is a QEMU with the guest's serial port on its standard streams. */
  constructor(child: ChildProcess) {
    this.child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding('latin1').on('data', (text: string) => {
        this.output += text.replaceAll('\r', '');
      });
    }
  }

  /** `disks` are the QEMU arguments that attach disks. */
  static async boot(atEnd: AtEnd, { kernel, initrd }: LinuxImage, disks: readonly string[] = []): Promise<GuestShell> {
    const child = spawn(
      'qemu-system-x86_64',
      [
        ...[
          '-nodefaults',
          '-no-user-config',
          '-display',
          'none',
          '-no-reboot',
          '-machine',
          'pc,accel=tcg',
          '-m',
          '256',
          '-serial',
          'stdio',
        ],
        ...['-kernel', kernel, '-initrd', initrd, '-append', SHELL_BOOT_OPTIONS],
        ...['-netdev', 'user,id=net', '-device', 'virtio-net-pci,netdev=net'],
        ...disks,
      ],
      { stdio: ['pipe', 'pipe', 'pipe'] },
    );
    const closed = once(child, 'close');
    atEnd(async () => {
      child.kill('SIGKILL');
      await closed;
    });
    const guest = new GuestShell(child);
    await guest.whenReady();
    return guest;
  }

  /** Resolves when the guest has booted. */
  whenReady(): Promise<void> {
    return this.until('READY\n', BOOT_TIMEOUT_MS);
  }

  /** Runs a one-line script and returns its output. Rejects if the last command fails. */
  async run(script: string): Promise<string> {
    const mark = `END-${++this.commands}`;
    this.output = '';
    this.child.stdin?.write(`{ ${script}; } 2>&1; echo "${mark} $?"\n`);
    await this.until(new RegExp(`${mark} \\d+\\n`), COMMAND_TIMEOUT_MS);
    const [said = '', status] = this.output.split(`${mark} `);
    if (status?.trim() !== '0') throw new Error(`in the guest, ${script} ended with ${status?.trim()}:\n${said}`);
    return said.trim();
  }

  private async until(sign: string | RegExp, timeoutMs: number): Promise<void> {
    const isThere = () => {
      if (this.child.exitCode !== null) throw new Error(`the guest has ended: ${this.output}`);
      return this.output.search(sign) !== -1;
    };
    await eventually(`the guest prints ${sign}`, isThere, timeoutMs);
  }
}
