/** Reads the CLI's command definitions, for the man page and docs/reference/cli.md. */
import type { Argument, Command, Option } from 'commander';
import { COMMON_HEADING } from '../../src/gateway/cli/leaf.ts';

/** The commands that have an action, in the order of the help. */
export function leavesOf(command: Command): Command[] {
  const shown = command.createHelp().visibleCommands(command);
  return shown.length === 0 ? [command] : shown.flatMap(leavesOf);
}

export const isCommon = ({ helpGroupHeading }: Option) => helpGroupHeading === COMMON_HEADING;
export const sentence = (text: string) => (text.endsWith('.') ? text : `${text}.`);

export function usageOf(command: Command): string {
  return [pathOf(command), ...command.registeredArguments.map(placeholderOf)].join(' ');
}

function pathOf(command: Command): string {
  return command.parent?.parent == null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

function placeholderOf(argument: Argument): string {
  const name = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${name}>` : `[${name}]`;
}

export function describeOption({ description, defaultValue, argChoices }: Option): string {
  const values = argChoices === undefined ? '' : `; one of ${argChoices.join(', ')}`;
  const usual = defaultValue === undefined ? '' : ` (default: ${defaultValue})`;
  return `${description}${values}${usual}`;
}

/** Commander has the examples only as text after the help. */
export function examplesOf(command: Command): string {
  const help: string[] = [];
  command.configureOutput({ writeOut: (text) => void help.push(text) }).outputHelp();
  const [, examples = ''] = help.join('').split('\nExamples:\n');
  return examples.trimEnd().replaceAll(/^ {2}/gm, '');
}
