/**
 * Follows a guide as its reader does: in one shell, beside a local cluster. Every command must succeed, except those
 * that end in `# fails`. A `text` block after the commands must be their output; UPDATE_DOCS=1 rewrites it.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'vitest';
import { parseBlocks, readPage } from '../../../chaos/fixtures/manual.ts';
import { CLAIMS, claimOf } from '../../docs/claims.ts';
import type { Cluster } from './cluster.ts';
import { atTestEnd, LAUNCHER } from './processes.ts';

export interface Reader {
  /** The shell's home and working directory, which contains the cluster's directory. */
  readonly home: string;
  /** Resolves to what the commands print on both streams. */
  type(commands: string): Promise<string>;
}

interface Adaptations {
  /** The test's own paths and addresses, by those of the guide. */
  readonly replace?: Readonly<Record<string, string>>;
  /** The steps that the guide gives in prose, and checks, by a part of the block that they precede. */
  readonly before?: Readonly<Record<string, () => Promise<unknown>>>;
}

/** What differs between runs: times, durations, addresses, keys and ids, version ids, and sizes after compression. */
const VARYING =
  /\d{4}-\d\d-\d\d[T ][\d:.]+Z?|[\d.]+ m?s\b|127(\.\d+){3}:\d+|\b[\da-f]{16,}\b|\b1\d{9}\b|(?<=sent )[\d.]+K/g;

/** The shell inherits no variables, so that no client finds credentials or a server outside of the test. */
export function startReader(cluster: Cluster): Reader {
  const home = dirname(cluster.directory);
  const [bin, input, output] = [join(home, '.bin'), join(home, '.input'), join(home, '.output')];
  mkdirSync(bin);
  symlinkSync(LAUNCHER, join(bin, 'archipelago'));
  symlinkSync(process.execPath, join(bin, 'node'));
  const env = {
    PATH: `${bin}:/usr/sbin:/usr/bin:/sbin:/bin`,
    HOME: home,
    NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
    LC_ALL: 'C.UTF-8',
    ARCHIPELAGO_RUN_DIR: join(home, '.run'),
    ARCHIPELAGO_MAPPED: join(home, '.mapped'),
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  const shell = spawn('bash', ['-eu', '-o', 'pipefail'], { cwd: home, env, detached: true });
  atTestEnd(() => shell.exitCode === null && process.kill(-shell.pid!, 'SIGKILL'));
  const prompts = createInterface(shell.stdout)[Symbol.asyncIterator]();
  return {
    home,
    async type(commands) {
      writeFileSync(input, commands.replaceAll(/^(.+?) +# fails$/gm, 'if $1; then exit 1; fi'));
      shell.stdin.write(`source ${input} > ${output} 2>&1 < /dev/null; echo\n`);
      const { done: hasExited } = await prompts.next();
      const printed = readFileSync(output, 'utf8');
      if (hasExited) throw new Error(`these commands failed:\n${commands}\n${printed}`);
      // Whether a command reports a wait depends on the load of the host.
      return printed.replaceAll(/^Waiting for http.*\n/gm, '');
    },
  };
}

/** Runs the blocks that test/docs/claims.ts assigns to the test of the whole page. */
export async function follow(reader: Reader, page: string, adaptations: Adaptations = {}): Promise<void> {
  const replacements = Object.entries(adaptations.replace ?? {});
  const steps = new Map(Object.entries(adaptations.before ?? {}));
  const blocks = parseBlocks(readPage(page));
  for (const [index, block] of blocks.entries()) {
    if (block.language !== 'sh' || claimOf(page, block)?.claim !== CLAIMS[page]!['*']) continue;
    for (const [part, step] of steps) if (block.text.includes(part) && steps.delete(part)) await step();
    const raw = await reader.type(replacements.reduce((text, [shown, own]) => text.replaceAll(shown, own), block.text));
    const printed = replacements.reduce((text, [shown, own]) => text.replaceAll(own, shown), raw);
    const next = blocks[index + 1];
    if (next?.language === 'text' && next.section === block.section) expectOutput(page, block.text, next.text, printed);
  }
  expect([...steps.keys()], 'steps that precede no block').toEqual([]);
}

function expectOutput(page: string, commands: string, shown: string, printed: string): void {
  const stable = (text: string) => text.replaceAll(VARYING, '…').replaceAll(/ +/g, ' ').trim();
  if (stable(printed) === stable(shown)) return;
  const withOutput = (output: string) => `${commands}\`\`\`\n\n\`\`\`text\n${output}\`\`\``;
  const updated = readPage(page).replace(withOutput(shown), () => withOutput(printed));
  if (process.env['UPDATE_DOCS'] && updated !== readPage(page)) writeFileSync(page, updated);
  else expect.soft(stable(printed), commands).toBe(stable(shown));
}
