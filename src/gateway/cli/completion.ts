/**
 * Shell completion. The scripts call the CLI for candidates, so they cover every command and volume name and never need
 * an update. The shell receives names as data and must not expand them: a volume may be called `$(reboot)`.
 */
import type { Argument, Command } from 'commander';
import type { AdminRequest } from '../../api/client/client.ts';
import { lazyRequest } from '../../api/client/lazy-request.ts';
import { connect, currentContext, type LocateOptions } from '../../api/client/locate.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { addLeaf, type CliSession, subcommandOf } from './leaf.ts';

const COMPLETE_COMMAND = '_complete';

const SCRIPTS: Readonly<Record<string, string>> = {
  bash: `# archipelago completion for bash: source <(archipelago completion bash)
_archipelago() {
  local candidates
  mapfile -t candidates < <(archipelago ${COMPLETE_COMMAND} -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
  COMPREPLY=()
  local candidate
  for candidate in "\${candidates[@]}"; do COMPREPLY+=("$(printf '%q' "$candidate")"); done
  if [ \${#COMPREPLY[@]} -eq 0 ]; then compopt -o default; fi
}
complete -F _archipelago archipelago
`,
  zsh: `#compdef archipelago
# archipelago completion for zsh: source <(archipelago completion zsh)
_archipelago() {
  local -a candidates
  candidates=("\${(@f)$(archipelago ${COMPLETE_COMMAND} -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  if [[ -z "\${candidates[1]}" ]]; then _files; else compadd -a candidates; fi
}
compdef _archipelago archipelago
`,
  fish: `# archipelago completion for fish: archipelago completion fish | source
function __archipelago_candidates
  set -l words (commandline -opc) (commandline -ct)
  archipelago ${COMPLETE_COMMAND} -- $words[2..-1] 2>/dev/null
end
complete -c archipelago -f
complete -c archipelago -n 'test -n "$(__archipelago_candidates)"' -a '(__archipelago_candidates)'
complete -c archipelago -n 'test -z "$(__archipelago_candidates)"' -F
`,
};

export function addCompletion(program: Command, session: CliSession): void {
  const shells = Object.keys(SCRIPTS);
  addLeaf(program, session, {
    usage: 'completion <shell>',
    summary: 'Print the shell completion script for bash, zsh or fish',
    examples: ['completion bash > /etc/bash_completion.d/archipelago', 'completion fish | source'],
    local: true,
    async run({ args }) {
      const script = SCRIPTS[args[0]!];
      if (script === undefined)
        throw new ArchipelagoError('invalid-argument', `no completion for '${args[0]}'`, {
          hint: `supported shells: ${shells.join(', ')}`,
        });
      return { json: { shell: args[0], script }, text: script.trimEnd() };
    },
  });
  program
    .command(`${COMPLETE_COMMAND} [words...]`, { hidden: true })
    .helpOption(false)
    .action(async (words: string[]) => {
      const candidates = await candidatesFor(program, words, session);
      if (candidates.length > 0) process.stdout.write(`${candidates.join('\n')}\n`);
    });
}

/** Returns the completions of the last word; none where a file name or free text is expected. */
async function candidatesFor(program: Command, words: readonly string[], session: CliSession): Promise<string[]> {
  const current = words.at(-1) ?? '';
  const { command, values, pending } = walk(program, words.slice(0, -1));
  const matching = (all: readonly string[]) => all.filter((each) => each.startsWith(current));
  const options: LocateOptions = command.opts();
  if (pending !== null) {
    const option = optionOf(command, pending);
    return matching(
      option?.argChoices ??
        (option?.long === '--node' || option?.long === '--to' ? await nodeNames(options, session) : []),
    );
  }
  if (current.startsWith('-')) return matching(visibleOptions(command));
  if (command.commands.length > 0) {
    // Aliases would only lengthen the list of all commands.
    const names = command.commands.flatMap((each) => [each.name(), ...(current === '' ? [] : each.aliases())]);
    return matching(names.filter((name) => name !== COMPLETE_COMMAND));
  }
  const argument = command.registeredArguments[values] ?? command.registeredArguments.find(({ variadic }) => variadic);
  return matching(argument === undefined ? [] : await namesFor(argument, options, session));
}

/** Parses the preceding words: descends into subcommands, and skips options and their values. */
function walk(
  program: Command,
  words: readonly string[],
): { command: Command; values: number; pending: string | null } {
  let command = program;
  let values = 0;
  let pending: string | null = null;
  for (const word of words) {
    if (pending !== null) {
      // Store the value, so that names are fetched from the node that the command line selects.
      command.setOptionValue(pending.replace(/^--/, ''), word);
      pending = null;
      continue;
    }
    const option = optionOf(command, word);
    const inner = subcommandOf(command, word);
    if (option !== undefined) pending = option.required ? (option.long ?? null) : null;
    else if (inner !== undefined) command = inner;
    else if (!word.startsWith('-')) values++;
  }
  return { command, values, pending };
}

function optionOf(command: Command, word: string) {
  return command.options.find(({ short, long }) => word === short || word === long);
}

function visibleOptions(command: Command): string[] {
  return [...command.options.filter((option) => !option.hidden).flatMap(({ long }) => long ?? []), '--help'];
}

async function namesFor(argument: Argument, options: LocateOptions, session: CliSession): Promise<string[]> {
  const name = argument.name();
  if (name === 'shell') return Object.keys(SCRIPTS);
  if (name === 'node') return nodeNames(options, session);
  if (name !== 'volume' && name !== 'snapshot') return [];
  const volumes = await apiFor(options, session)('listVolumes').catch(ignore);
  return (volumes ?? []).filter(({ kind }) => name === 'volume' || kind === 'snapshot').map((volume) => volume.name);
}

async function nodeNames(options: LocateOptions, session: CliSession): Promise<string[]> {
  return ((await apiFor(options, session)('clusterStatus').catch(ignore))?.nodes ?? []).map((node) => node.name);
}

function apiFor({ socket }: LocateOptions, { clock }: CliSession): AdminRequest {
  return lazyRequest(() => connect({ socket }, clock, currentContext()), { timeoutMs: 1_000 });
}

/** Completion must not print an error in the middle of the command line. */
const ignore = () => null;
