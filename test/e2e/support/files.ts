/** A process that writes and syncs files, and checks of their expected content. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { atTestEnd } from './processes.ts';
import { eventually } from './wait.ts';

const FILES = 64;
const PROGRAM = `for ((number = 1; ; number++)); do
  printf '%s\\n' "$number" | dd of="$1/$((number % ${FILES}))" conv=fsync status=none && echo "$number" || echo "ERROR at $number"
  read -t 0 && exit
done`;

export class FileWriter {
  private readonly child;
  private readonly lines: string[] = [];

  constructor(directory: string) {
    this.child = spawn('bash', ['-c', PROGRAM, 'bash', directory], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.child.stdout
      .setEncoding('latin1')
      .on('data', (text: string) => void this.lines.push(...text.trim().split('\n')));
    atTestEnd(() => this.stop());
  }

  async progress(files: number): Promise<void> {
    const until = this.lines.length + files;
    await eventually(`${files} more files are written`, () => this.lines.length >= until);
  }

  async stop(): Promise<void> {
    if (this.child.exitCode !== null) return;
    const closed = once(this.child, 'close');
    this.child.stdin.end('stop\n');
    await closed;
  }

  /** Returns the write errors and the lost writes. */
  problemsIn(directory: string): string[] {
    return [...this.lines.filter((line) => line.startsWith('ERROR')), ...this.lossesIn(directory)];
  }

  /** Returns the acknowledged writes that are lost. It skips the file after the last one, which may be half written. */
  lossesIn(directory: string): string[] {
    const last = this.lines.filter((line) => !line.startsWith('ERROR')).slice(1 - FILES);
    const lost = last.filter(
      (number) => readFileSync(join(directory, String(Number(number) % FILES)), 'utf8') !== `${number}\n`,
    );
    return lost.map((number) => `number ${number} is lost`);
  }
}
