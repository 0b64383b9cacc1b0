/** A QEMU process without display or acceleration, controlled over QMP. It has one disk, such as an NBD export. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import type { AtEnd } from '../ending.ts';
import { eventually } from '../wait.ts';
import type { LinuxImage } from './linux.ts';
import { GuestShell, SHELL_BOOT_OPTIONS } from './shell.ts';

export interface Disk {
  readonly socket: string;
  readonly exportName: string;
  /** How long QEMU tries to reconnect to the server. Without it, the guest gets I/O errors at once. */
  readonly reconnectSeconds?: number;
}

/**
 * Alternatively, raw QEMU options that define a disk named `disk`. Without `hasWriteCache`, each write is acknowledged
 * only when it is durable.
 */
export type DiskOptions = Disk | RawOptions;

export interface RawOptions {
  readonly options: readonly string[];
  readonly hasWriteCache?: true;
  /** Replaces the virtio-blk device. */
  readonly device?: string;
  /** Replaces the system's QEMU. */
  readonly command?: readonly string[];
}

const WRITE_THROUGH = { device: 'virtio-blk-pci,id=virtio,write-cache=off', backend: 'virtio/virtio-backend' };
/** QEMU would turn the write cache of a virtio disk off, because the BIOS's driver cannot flush. */
const WRITE_BACK = { device: 'ide-hd,id=ide,write-cache=on', backend: 'ide' };

interface QmpMessage {
  readonly QMP?: unknown;
  readonly return?: unknown;
  readonly error?: { readonly desc: string };
  readonly event?: string;
  readonly data?: Readonly<Record<string, unknown>>;
}

/** The statistics of a migration, as reported by its source. */
export interface MigrationReport {
  readonly status: string;
  /** The time during which neither machine ran the guest. */
  readonly downtime: number;
}

export class Machine {
  /** The serial port output, with the arrival time of each chunk. */
  readonly serial: { readonly text: string; readonly atMs: number }[] = [];
  /** The number of lines completed on this machine. */
  lines = 0;
  /** QEMU's standard error. */
  errors = '';
  private readonly child: ChildProcess;
  private readonly backend: string;
  private readonly closed: Promise<unknown>;
  private qmp!: Socket;
  private readonly pending: ((message: QmpMessage) => void)[] = [];
  private readonly events: QmpMessage[] = [];

  private constructor(child: ChildProcess, backend: string) {
    this.child = child;
    this.backend = backend;
    // This includes its pipes, so all output has been read.
    this.closed = once(child, 'close');
    child.stdout?.setEncoding('latin1').on('data', (text: string) => {
      this.serial.push({ text, atMs: performance.now() });
      this.lines += text.split('\n').length - 1;
    });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.errors += text;
    });
  }

  /**
   * Starts QEMU. With `incoming` it waits for a migration on that socket, and otherwise boots `linux`, or from its
   * disk. Its sockets are created in `directory` and named after `name`.
   */
  static async start(
    atEnd: AtEnd,
    directory: string,
    name: string,
    disk: DiskOptions,
    incoming: string | null,
    linux?: LinuxImage,
  ): Promise<Machine> {
    const qmpSocket = join(directory, `${name}.qmp`);
    const controller = 'hasWriteCache' in disk ? WRITE_BACK : WRITE_THROUGH;
    const { device = controller.device, command = ['qemu-system-x86_64'] } = 'options' in disk ? disk : {};
    const child = spawn(
      command[0]!,
      [
        ...command.slice(1),
        ...['-nodefaults', '-no-user-config', '-display', 'none', '-machine', 'pc,accel=tcg'],
        ...(linux
          ? ['-m', '256', '-kernel', linux.kernel, '-initrd', linux.initrd, '-append', SHELL_BOOT_OPTIONS]
          : ['-m', '16']),
        ...optionsOf(disk),
        ...['-device', `${device},drive=disk,bootindex=${linux ? 1 : 0}`],
        ...['-chardev', 'stdio,id=serial,signal=off', '-serial', 'chardev:serial'],
        ...['-qmp', `unix:${qmpSocket},server=on,wait=off`],
        ...(incoming === null ? [] : ['-incoming', `unix:${incoming}`]),
      ],
      { stdio: [linux ? 'pipe' : 'ignore', 'pipe', 'pipe'] },
    );
    const machine = new Machine(child, controller.backend);
    atEnd(() => machine.kill());
    await machine.converse(await eventually('QEMU responds', () => machine.failIfEnded() || connected(qmpSocket)));
    return machine;
  }

  /** Returns the shell of a Linux guest. */
  shell(): GuestShell {
    return new GuestShell(this.child);
  }

  private failIfEnded(): false {
    if (this.child.exitCode !== null || this.child.signalCode !== null) throw new Error(`QEMU ended: ${this.errors}`);
    return false;
  }

  private async converse(qmp: Socket): Promise<void> {
    this.qmp = qmp;
    let rest = '';
    this.qmp.setEncoding('utf8').on('data', (text: string) => {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.receive(JSON.parse(line) as QmpMessage);
    });
    // The exit of the process reports the failure.
    this.qmp.on('error', () => undefined);
    await this.execute('qmp_capabilities');
  }

  private receive(message: QmpMessage): void {
    if (message.event !== undefined) this.events.push(message);
    else if (message.QMP === undefined) this.pending.shift()?.(message);
  }

  async execute<Value>(command: string, parameters: Readonly<Record<string, unknown>> = {}): Promise<Value> {
    const response = new Promise<QmpMessage>((resolve) => this.pending.push(resolve));
    this.qmp.write(`${JSON.stringify({ execute: command, arguments: parameters })}\n`);
    const { return: value, error } = await Promise.race([
      response,
      this.closed.then((): QmpMessage => ({ error: { desc: `QEMU ended: ${this.errors}` } })),
    ]);
    if (error) throw new Error(`QEMU refuses '${command}': ${error.desc}`);
    return value as Value;
  }

  /** Runs a qemu-io command on the guest's disk. QEMU prints the result to the serial output. */
  async io(command: string): Promise<void> {
    await this.execute('human-monitor-command', { 'command-line': `qemu-io -d ${this.backend} "${command}"` });
  }

  /** Resolves when QEMU has emitted the event, even if that was before the call. */
  async waitForEvent(
    event: string,
    matches: (data: Readonly<Record<string, unknown>>) => boolean = () => true,
  ): Promise<void> {
    await eventually(`QEMU emits ${event}`, () => {
      return this.events.some((each) => each.event === event && matches(each.data ?? {})) || this.failIfEnded();
    });
  }

  /** Migrates the guest to a machine that listens on `socket`. Resolves when the guest runs there. */
  async migrateTo(other: Machine, socket: string): Promise<MigrationReport> {
    await this.execute('migrate-set-capabilities', { capabilities: [{ capability: 'events', state: true }] });
    await this.execute('migrate', { uri: `unix:${socket}` });
    await this.waitForEvent('MIGRATION', ({ status }) => status === 'completed' || status === 'failed');
    const report = await this.execute<MigrationReport>('query-migrate');
    if (report.status !== 'completed')
      throw new Error(`the migration ended as ${report.status}: ${this.errors}${other.errors}`);
    await other.waitForEvent('RESUME');
    return report;
  }

  /** Stops QEMU, which closes its disk connection. The serial output is complete afterwards. */
  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.closed;
  }

  async quit(): Promise<void> {
    await this.execute('quit');
    await this.closed;
  }
}

function optionsOf(disk: DiskOptions): readonly string[] {
  if ('options' in disk) return disk.options;
  const server = `server.type=unix,server.path=${disk.socket},reconnect-delay=${disk.reconnectSeconds ?? 0}`;
  return ['-blockdev', `driver=nbd,node-name=disk,${server},export=${disk.exportName}`];
}

/** Returns null until QEMU listens. The socket file exists before that. */
function connected(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once('connect', () => resolve(socket));
    socket.once('error', () => resolve(null));
  });
}
