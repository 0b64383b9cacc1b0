/** Runs the provider through Ganeti's own classes, without its daemons. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { globSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

export interface Disk {
  readonly volume: string;
  /** The fields of Ganeti's disk object. Sizes are in MiB. */
  readonly fields: { readonly size: number; readonly name: string | null; readonly uuid: string };
  readonly params: Readonly<Record<string, string>>;
}

export interface Device {
  readonly device: string;
  readonly address: string;
}

let disks = 0;

export function newDisk(name: string | null, size: number, params: Disk['params'] = {}): Disk {
  const uuid = `0b2a4d3e-6f2c-4c5e-9f6d-${String(++disks).padStart(12, '0')}`;
  return { volume: `${uuid}.ext.disk0`, fields: { size, name, uuid }, params };
}

/** The disk operations of Ganeti's node daemon. */
export class Host {
  private readonly program: ChildProcessWithoutNullStreams;
  private readonly responses: AsyncIterator<string>;

  constructor(directory: string) {
    const classes = globSync('/usr/{local/,}share/ganeti/3.*').sort().at(-1)!;
    const logs = join(directory, 'ganeti-logs');
    mkdirSync(logs);
    const environment = { ...process.env, ARCHIPELAGO_MAPPED: join(directory, 'mapped') };
    const program = join(import.meta.dirname, '../ganeti.py');
    this.program = spawn('python3', [program, classes, join(directory, 'providers'), logs], { env: environment });
    // Ganeti's log only repeats the errors in the responses.
    this.program.stderr.resume();
    this.responses = createInterface(this.program.stdout)[Symbol.asyncIterator]();
  }

  async try(action: string, disk: Disk, ...args: unknown[]): Promise<{ value?: unknown; error?: string }> {
    this.program.stdin.write(`${JSON.stringify({ action, disk, arguments: args })}\n`);
    const { value, done } = await this.responses.next();
    if (done) throw new Error("the program with Ganeti's classes has ended");
    return JSON.parse(value) as { value?: unknown; error?: string };
  }

  async do(action: string, disk: Disk, ...args: unknown[]): Promise<Device> {
    const { value, error } = await this.try(action, disk, ...args);
    if (error !== undefined) throw new Error(`${action}: ${error}`);
    return value as Device;
  }

  end(): void {
    this.program.stdin.end();
  }
}
