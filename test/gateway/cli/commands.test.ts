/** A command line that loads only some modules behaves as it does with all of them. */
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { COMMAND_MODULES, modulesFor } from '../../../src/gateway/cli/commands.ts';
import { subcommandOf } from '../../../src/gateway/cli/leaf.ts';
import { byPhrase, commandAt, PHRASES } from '../../../src/gateway/cli/near-misses.ts';
import { makeProgram } from '../../../src/gateway/cli/program.ts';

const programFor = (...args: string[]) => makeProgram({} as never, {} as never, '0', modulesFor(args));
const namesIn = (group: Command) => group.commands.flatMap((each) => [each.name(), ...each.aliases()]);
const helpOf = (command: Command): unknown[] => [command.helpInformation(), ...command.commands.map(helpOf)];

const whole = await programFor();
const paths = [
  ...namesIn(whole).filter((name) => !['volume', '_complete'].includes(name)),
  ...namesIn(subcommandOf(whole, 'volume')!).map((name) => `volume ${name}`),
];

it('names exactly the commands of the program', () => {
  expect(new Set(COMMAND_MODULES.flatMap((module) => module.paths))).toEqual(new Set(paths));
});

it('declares each command completely from its own modules', async () => {
  for (const path of paths) {
    const partial = await programFor(...path.split(' '));
    expect(partial.commands.length, path).toBeLessThan(5);
    expect(helpOf(commandAt(partial, path)!), path).toEqual(helpOf(commandAt(whole, path)!));
  }
});

it('loads the commands that `volume snapshot` suggests', async () => {
  const partial = await programFor('volume', 'snapshot');
  const phrases = PHRASES.flatMap(([list]) => list.split(', ')).filter((phrase) => phrase.startsWith('snapshot '));
  const suggestions = (program: Command) =>
    phrases.map((phrase) => byPhrase(program, phrase).map((each) => each.name()));
  expect(suggestions(partial)).toEqual(suggestions(whole));
});

it.each(['--json volume ls', '--socket gc volume ls', '--node=n1 --json volume list'])(
  'finds the command in %s',
  (line) => {
    expect(modulesFor(line.split(' '))).toEqual(modulesFor(['volume', 'ls']));
  },
);

it.each(['', '--help gc', 'volume', 'volume --help ls', 'volumes ls', '_complete gc'])(
  "loads all modules for '%s'",
  (line) => {
    expect(modulesFor(line.split(' '))).toBe(COMMAND_MODULES);
  },
);

it('does not take one argument for two words', () => {
  expect(modulesFor(['volume ls'])).toBe(COMMAND_MODULES);
});
