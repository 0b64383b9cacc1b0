/**
 * `vlmc`: the original Archipelago's volume tool, for existing scripts. Errors go to standard output, as in the
 * original; their cause, which the original omitted, goes to standard error.
 */

import { lazyRequest } from '../../api/client/lazy-request.ts';
import { connect, currentContext, refuseRemote } from '../../api/client/locate.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { printError, watchOutput } from '../../terminal/output.ts';
import { openHostDevices } from '../host-device/host-devices.ts';
import { parseArguments } from './arguments.ts';
import { COMMANDS, type Tools } from './commands.ts';

/** The status of Python's `sys.exit(-1)`. */
const FAILED = 255;

/** Resolves to the exit status. */
export async function runVlmc(words: readonly string[], clock: Clock): Promise<number> {
  const allPrinted = watchOutput();
  const args = parseArguments(words);
  const api = lazyRequest(() => connect({ actsOnNode: true }, clock, currentContext()));
  const tools: Tools = {
    api,
    devices: openHostDevices({ api, clock }),
    warn: (text) => void process.stderr.write(text),
  };
  try {
    refuseRemote('vlmc', {}, currentContext());
    process.stdout.write(await COMMANDS[args.command]!(args, tools));
    await allPrinted();
    return 0;
  } catch (error) {
    const failure = ArchipelagoError.from(error, 'internal error');
    process.stdout.write(`\x1b[31m${failure.message}\x1b[0m\n`);
    if (failure.cause !== undefined) printError(ArchipelagoError.from(failure.cause, failure.message), false);
    return FAILED;
  }
}
