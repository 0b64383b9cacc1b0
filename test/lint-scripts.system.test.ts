import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { filesAddedSince, lintScripts } from '../scripts/lint-scripts.ts';
import { temporaryDirectory } from './e2e/support/clients.ts';
import { requireTools } from './support/tools.ts';

const UNTYPED_PYTHON = 'def double(number):\n    return 2 * number\n';

function write(root: string, files: Record<string, string>): string[] {
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
  return Object.keys(files);
}

function lint(files: Record<string, string>): string[] {
  const root = temporaryDirectory();
  return lintScripts(root, write(root, files));
}

requireTools(['git', 'ruff', 'mypy', 'perlcritic', 'shellcheck'])('the check of Python, Perl and shell files', () => {
  it('reports the faults of each language, found by extension or by interpreter', () => {
    const failures = lint({
      'src/untyped.py': UNTYPED_PYTHON,
      'test/unused': '#!/usr/bin/env python3\nimport os\n',
      'test/crowded.py': 'x=1\n',
      'src/Loose.pm': 'package Loose;\n$x = 1;\n1;\n',
      'bin/unquoted': '#!/bin/sh\nrm $1\n',
    });
    expect(failures).toEqual([
      expect.stringMatching(/^ruff failed.*F401.*test\/unused/s),
      expect.stringMatching(/^ruff failed.*crowded.py/s),
      expect.stringMatching(/^mypy failed.*untyped.py.*no-untyped-def/s),
      expect.stringMatching(/^perlcritic failed.*Loose.pm.*RequireUseStrict/s),
      expect.stringMatching(/^shellcheck failed.*unquoted.*SC2086/s),
    ]);
  });

  it('accepts clean files, and tests without types', () => {
    const failures = lint({
      'test/untyped.py': UNTYPED_PYTHON,
      'src/strict.pl': '#!/usr/bin/perl\nuse strict;\nuse warnings;\nprint 1;\n',
      'bin/quoted': '#!/usr/bin/env bash\nrm "$1"\n',
      'bin/launcher': '#!/usr/bin/env node\nrm $1\n',
    });
    expect(failures).toEqual([]);
  });

  it('exempts the files of the given commit, even if they have changed', () => {
    const root = temporaryDirectory();
    const git = (...args: string[]) =>
      execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@t', ...args], { cwd: root });
    git('init', '--quiet');
    write(root, { 'old.sh': '', '.gitignore': 'ignored.sh' });
    git('add', '.');
    git('commit', '--message=old');
    write(root, { 'old.sh': 'changed', 'staged.sh': '', 'untracked.sh': '', 'ignored.sh': '' });
    git('add', 'staged.sh');
    expect(filesAddedSince(root, 'HEAD').sort()).toEqual(['staged.sh', 'untracked.sh']);
  });
});
