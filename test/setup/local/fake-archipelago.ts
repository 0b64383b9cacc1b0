/** The real CLI, with an `up` that starts fake daemons. */
import { runCli } from '../../../src/gateway/cli/run.ts';
import { downCommand, upCommand } from '../../../src/setup/local/commands.ts';
import { fakeExecutable } from './fakes.ts';

process.exitCode = await runCli(process.argv.slice(2), {
  handlers: {
    start: () => Promise.reject(new Error('not here')),
    front: () => Promise.reject(new Error('not here')),
    join: () => Promise.reject(new Error('not here')),
    init: () => Promise.reject(new Error('not here')),
    enable: () => Promise.reject(new Error('not here')),
    doctor: () => Promise.reject(new Error('not here')),
    recover: () => Promise.reject(new Error('not here')),
    restore: () => Promise.reject(new Error('not here')),
    nodePod: () => Promise.reject(new Error('not here')),
    membersPod: () => Promise.reject(new Error('not here')),
    devicesPod: () => Promise.reject(new Error('not here')),
    up: (options, output) => upCommand(options, output, fakeExecutable),
    down: (directory, output) => downCommand(directory, output, fakeExecutable),
  },
  clock: fakeExecutable.clock,
  version: '0.0.0',
});
