/** Runs the CLI in the test's process, for tables whose time would go into starting a process for each row. */
import { vi } from 'vitest';
import type { CliHandlers } from '../../../src/api/host/commands.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { runCli } from '../../../src/gateway/cli/run.ts';
import { parse, type Run } from './run.ts';

const refuse = () => Promise.reject(new Error('this command needs a process of its own'));
export const NO_HANDLERS: CliHandlers = {
  start: refuse,
  front: refuse,
  up: refuse,
  down: refuse,
  join: refuse,
  init: refuse,
  enable: refuse,
  doctor: refuse,
  recover: refuse,
  restore: refuse,
  nodePod: refuse,
  membersPod: refuse,
  devicesPod: refuse,
};

/** Calls must not overlap. */
export async function cliInProcess(args: readonly string[], { socket = '' } = {}): Promise<Run> {
  const [endStdout, endStderr] = [capture(process.stdout), capture(process.stderr)];
  vi.stubEnv('ARCHIPELAGO_SOCKET', socket).stubEnv('NO_COLOR', '1');
  const status = await runCli(args, { handlers: NO_HANDLERS, clock: systemClock, version: '1.2.3' });
  vi.unstubAllEnvs();
  const [stdout, stderr] = [endStdout(), endStderr()];
  return { status, stdout, stderr, json: parse(stdout || stderr) };
}

/** The returned function restores the stream, and returns what was written to it. */
function capture(stream: NodeJS.WriteStream): () => string {
  let text = '';
  const on = vi.spyOn(stream, 'on').mockReturnThis();
  const write = vi.spyOn(stream, 'write').mockImplementation((part: unknown, done?: unknown) => {
    text += String(part);
    if (typeof done === 'function') done();
    return true;
  });
  return () => {
    on.mockRestore();
    write.mockRestore();
    return text;
  };
}
