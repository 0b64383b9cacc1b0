/** CPU profiles of data processes by Linux perf, which covers JavaScript, native threads and the kernel. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { run } from '../../chaos/process/programs.ts';
import { note } from '../support/figures.ts';

const TOP_LINES = { comm: 6, dso: 8, symbol: 35 };

/** Makes the nodes that start from now on write the symbols of their compiled code, to `/tmp/perf-PID.map`. */
export function enableProfiling(): void {
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --perf-basic-prof`;
}

export async function profile<Result>(
  pids: readonly number[],
  file: string,
  body: () => Promise<Result>,
): Promise<Result> {
  const options = ['-q', '-g', '-N', '-e', 'cpu-clock', '-F', '2000', '-o', file, '-p', pids.join(',')];
  // The command starts when the recording has, and ends it at the end of its input.
  const perf = spawn('perf', ['record', ...options, '--', 'sh', '-c', 'echo; cat'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exit = once(perf, 'exit');
  await Promise.race([once(perf.stdout, 'data'), exit]);
  const result = await body().finally(() => perf.stdin.end());
  await exit;
  note(`\nProfile in ${file}`);
  for (const [key, count] of Object.entries(TOP_LINES)) {
    const text = await run('perf', ['report', '-i', file, '--stdio', '-q', '--no-children', '-g', 'none', '-s', key]);
    const lines = text.split('\n').filter((line) => line.trim() !== '');
    note(`by ${key}:`);
    for (const line of lines.slice(0, count)) note(line.replace(/ (file:\/\/)?\/\S*\/src\//, ' src/').trimEnd());
  }
  return result;
}
