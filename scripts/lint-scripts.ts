/** Lints the Python, Perl and shell files that version 0.6.0 did not have, and type-checks their Python source. */
import { execFileSync, spawnSync } from 'node:child_process';
import { lstatSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';

type Language = 'python' | 'perl' | 'shell';

interface Checker {
  readonly language: Language;
  readonly command: readonly [string, ...string[]];
  readonly skipsTests?: true;
}

/** The commit of version 0.6.0. */
const EXEMPT_COMMIT = '8542c51fda95cef59a09ac466f8805a49ac4cf5a';

const EXTENSIONS: Readonly<Record<string, Language>> = {
  '.py': 'python',
  '.pyi': 'python',
  '.pl': 'perl',
  '.pm': 'perl',
  '.t': 'perl',
  '.sh': 'shell',
  '.bash': 'shell',
};

const RUFF_OPTIONS = ['--no-cache', '--line-length=120'];

const CHECKERS: readonly Checker[] = [
  { language: 'python', command: ['ruff', 'check', ...RUFF_OPTIONS, '--select=E,W,F,B,I,SIM'] },
  { language: 'python', command: ['ruff', 'format', ...RUFF_OPTIONS, '--diff'] },
  {
    language: 'python',
    command: ['mypy', '--strict', '--scripts-are-modules', '--cache-dir=/dev/null'],
    skipsTests: true,
  },
  { language: 'perl', command: ['perlcritic', '--quiet', '--severity=4', '--verbose=%f:%l:%c: %m (%p)\\n'] },
  { language: 'shell', command: ['shellcheck', '--external-sources', '--source-path=SCRIPTDIR'] },
];

/** Returns the files of the checkout that the commit lacks, including those that are not committed yet. */
export function filesAddedSince(root: string, commit: string): string[] {
  const list = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0');
  const exempt = new Set(list('ls-tree', '-r', '-z', '--name-only', commit));
  return list('ls-files', '-z', '--cached', '--others', '--exclude-standard').filter(
    (file) => !exempt.has(file) && lstatSync(join(root, file), { throwIfNoEntry: false })?.isFile(),
  );
}

/** Returns the output of each checker that has failed. A checker without files need not be installed. */
export function lintScripts(root: string, files: readonly string[]): string[] {
  const byLanguage = Map.groupBy(files, (file) => languageOf(join(root, file)));
  return CHECKERS.flatMap(({ language, command: [program, ...args], skipsTests }) => {
    const own = (byLanguage.get(language) ?? []).filter((file) => !(skipsTests && file.startsWith('test/')));
    if (own.length === 0) return [];
    const { status, stdout, stderr, error } = spawnSync(program, [...args, ...own], { cwd: root, encoding: 'utf8' });
    if (error !== undefined) return `${program} cannot run (${error.message}): install it with \`npm run setup:host\``;
    return status === 0 ? [] : `${program} failed:\n${stdout}${stderr}`;
  });
}

function languageOf(path: string): Language | undefined {
  const known = EXTENSIONS[extname(path)];
  if (known !== undefined) return known;
  const interpreter = /^#!.*?\b(python|perl|(?:ba|da)?sh\b)/.exec(readFileSync(path, 'latin1'))?.[1];
  return interpreter === undefined || interpreter === 'python' || interpreter === 'perl' ? interpreter : 'shell';
}

if (import.meta.main) {
  const failures = lintScripts('.', filesAddedSince('.', EXEMPT_COMMIT));
  for (const failure of failures) process.stderr.write(`${failure}\n`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}
