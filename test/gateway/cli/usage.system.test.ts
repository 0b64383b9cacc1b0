/** Help texts, usage errors and shell completion. */
import { execFile, spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Command } from 'commander';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { makeProgram } from '../../../src/gateway/cli/program.ts';
import { IS_LONG_TIER } from '../../support/long-only.ts';
import { type Served, serve } from '../admin/serve.ts';
import { cliInProcess, NO_HANDLERS } from './in-process.ts';
import { cli, LAUNCHER } from './run.ts';

/** The long tier runs each row of the tables as a real process. */
const runRow = IS_LONG_TIER ? cli : cliInProcess;

const program = await makeProgram({ clock: systemClock, exitStatus: 0 }, NO_HANDLERS, '1.2.3');

function commandsOf(command: Command): Command[] {
  return [command, ...command.commands.filter((each) => !each.name().startsWith('_')).flatMap(commandsOf)];
}

function pathOf(command: Command): string {
  return command.parent === null ? '' : `${pathOf(command.parent)} ${command.name()}`.trim();
}

/** Returns the help as shown on an 80-column terminal, including the examples. */
function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHelpWidth: () => 80,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return text;
}

describe('the help', () => {
  it('matches the snapshot', () => {
    expect(
      commandsOf(program)
        .map((command) => `$ archipelago ${pathOf(command)} --help\n${helpOf(command)}`)
        .join('\n'),
    ).toMatchSnapshot();
  });

  it('has all subcommands in one section in a pipe, as in earlier releases', () => {
    for (const group of commandsOf(program).filter(({ commands }) => commands.length > 0)) {
      const section = /^Commands:\n(.+\n)+/m.exec(helpOf(group))?.[0];
      const names = group.commands.map((each) => each.name()).filter((name) => !name.startsWith('_'));
      expect(section?.match(/(?<=^ {2})[a-z\d-]+/gm)?.sort(), pathOf(group)).toEqual(names.sort());
    }
  });

  it.each(
    commandsOf(program)
      .filter((command) => command.commands.length === 0)
      .map((command) => [pathOf(command), command] as const),
  )('of %s has examples of that command', (path, command) => {
    const examples = helpOf(command).split('Examples:\n')[1]!.trim().split('\n');
    expect(examples.length).toBeGreaterThan(0);
    // `show` is the default command of its group.
    const words = path.replace(/^health show$/, 'health');
    for (const example of examples) expect(example).toMatch(new RegExp(`archipelago ${words}( |$)`));
  });

  it.each([['--help'], ['-h'], ['volume', '--help'], ['volume', 'create', '-h'], ['--version']])(
    '%s %s is printed with status 0',
    async (...args) => {
      const { status, stdout, stderr } = await cli(args);
      expect([status, stderr]).toEqual([0, '']);
      expect(stdout).not.toBe('');
    },
  );
});

describe('usage errors', () => {
  it.each([
    ['', 'missing command', 'one of volume, up'],
    ['volume', 'missing command', 'one of create, clone'],
    ['frobnicate', "unknown command 'frobnicate'", 'one of volume, up'],
    ['volume frobnicate', "unknown command 'frobnicate'", 'archipelago volume --help'],
    ['volume info', "missing required argument 'volume'", 'archipelago volume info --help'],
    ['volume create', "required option '--size <size>' not specified", 'archipelago volume create --help'],
    ['volume create v', "required option '--size <size>' not specified", 'archipelago volume create --help'],
    ['volume create v --size', "option '--size <size>' argument missing", 'archipelago volume create --help'],
    ['volume create v w --size 1G', 'too many arguments', 'archipelago volume create --help'],
    ['volume create v --size 0', "--size '0' is not above zero", 'a positive multiple of 512'],
    ['volume create v --size 1000', "--size '1000' is not a multiple of 512", 'the next larger multiple is 1024'],
    ['volume create v --size 1x', "--size '1x' is not a size", 'write bytes'],
    ['volume create v --size 1G --block-size 3M', "--block-size '3M' is not allowed", 'power of two'],
    ['volume create a/b --size 1G', `the name 'a/b' has a "/"`, 'a name is 1 to 255 bytes'],
    [`volume create ${'x'.repeat(256)} --size 1G`, 'is longer than 255 bytes', 'a name is'],
    ['volume info ', "the name '' is empty", 'a name is'],
    ['account sso link demo -Xy', "unknown option '-Xy'", 'put `--` before it'],
    ['volume ls --bogus', "unknown option '--bogus'", 'archipelago volume ls --help'],
    ['volume ls --label x', 'must have the form KEY=VALUE', ''],
    ['volume label v', "missing required argument 'labels'", 'archipelago volume label --help'],
    ['volume label v x', 'neither KEY=VALUE nor KEY-', ''],
    ['volume label v =x', "the label '=x' must have the form KEY=VALUE", ''],
    ['volume label v -', 'neither KEY=VALUE nor KEY-', ''],
    ['volume label v a:b=x', "the key of the label 'a:b=x' is not allowed", 'a label key is 1 to 63 of'],
    [`volume label v a=${'x'.repeat(256)}`, 'is longer than 255 bytes', 'a label value is'],
    ['volume migrate v', "required option '--to <node>' not specified", ''],
    ['volume import x y --format iso', 'Allowed choices are raw, qcow2', ''],
    ['up --nodes x', 'not a whole number', 'archipelago up --help'],
    ['up --nodes 2', '--nodes must be one of 1, 3, 5, 7, not 2', ''],
    ['up --store zfs', 'Allowed choices are file, memory, rados', ''],
    ['node start', "required option '--config <file>' not specified", ''],
    ['completion tcsh', "no completion for 'tcsh'", 'bash, zsh, fish'],
  ])('archipelago %s', async (line, message, hint) => {
    const args = line === '' ? [] : line.split(' ');
    // The executable's own handler checks the options of `up`.
    const run = args[0] === 'up' ? cli : runRow;
    const forEyes = await run(args);
    expect([forEyes.status, forEyes.stdout]).toEqual([2, '']);
    expect(forEyes.stderr).toMatch(/^error: /);
    expect(forEyes.stderr).toContain(message);
    expect(forEyes.stderr).toContain(hint);
    const asJson = await run([...args, '--json']);
    expect([asJson.status, asJson.stdout]).toEqual([2, '']);
    expect(asJson.json.error).toMatchObject({ code: 'invalid-argument' });
    // If --size is the last word, --json becomes its argument.
    if (!line.endsWith('--size')) expect(asJson.json.error.message).toContain(message);
  });
});

describe('completion', () => {
  let node: Served;
  let bin: string;
  beforeAll(async () => {
    node = await serve();
    bin = mkdtempSync(join(tmpdir(), 'arch-bin-'));
    symlinkSync(process.execPath, join(bin, 'node'));
    writeFileSync(join(bin, 'archipelago'), `#!/bin/sh\nexec ${process.execPath} ${LAUNCHER} "$@"\n`);
    chmodSync(join(bin, 'archipelago'), 0o755);
    for (const name of ['disk1', 'disk two', '$(touch hacked)'])
      await node.admin.request('createVolume', { body: { name, size: 512 } });
    await node.admin.request('snapshotVolume', { name: 'disk1', body: { name: 'disk1@a' } });
  });
  afterAll(async () => {
    await node.stop();
    rmSync(bin, { recursive: true });
  });

  it.each([
    [
      [''],
      [
        'volume',
        'up',
        'down',
        'cluster',
        'node',
        'backup',
        'status',
        'health',
        'dashboard',
        'doctor',
        'events',
        'top',
        'job',
        'schedule',
        'standby',
        'trash',
        'gc',
        'scrub',
        'class',
        'cache',
        'store-key',
        'account',
        'token',
        'whoami',
        'access',
        'login',
        'logout',
        'key',
        'member',
        'objects',
        'sync',
        'share',
        'ganeti',
        'csi',
        'kubernetes',
        'openstack',
        'completion',
        'version',
      ],
    ],
    [['vol'], ['volume']],
    [
      ['volume', 're'],
      ['resize', 'revert', 'rename', 'remove'],
    ],
    [['volume', 'remove', 'disk1', 'disk1@'], ['disk1@a']],
    [['volume', 'create', '--b'], ['--block-size']],
    [
      ['volume', 'info', 'd'],
      ['disk1', 'disk two', 'disk1@a'],
    ],
    [
      ['volume', 'info', ''],
      ['disk1', 'disk two', '$(touch hacked)', 'disk1@a'],
    ],
    [['volume', 'info', 'disk1', ''], []],
    [['volume', 'clone', ''], ['disk1@a']],
    [['volume', 'clone', 'disk1@a', ''], []],
    [
      ['volume', 'migrate', 'disk1', '--to', ''],
      ['n1', 'n2', 'n3'],
    ],
    [['volume', 'migrate', '--to', 'n2', 'disk1@'], ['disk1@a']],
    [
      ['node', 'drain', ''],
      ['n1', 'n2', 'n3'],
    ],
    [
      ['cluster', 'remove', ''],
      ['n1', 'n2', 'n3'],
    ],
    [['cluster', 'transfer-leader', 'n2'], ['n2']],
    [
      ['cluster', ''],
      [
        'init',
        'status',
        'invite',
        'invitations',
        'revoke',
        'join',
        'remove',
        'upgrade',
        'transfer-leader',
        'backup',
        'restore',
        'rotate-secret',
      ],
    ],
    [
      ['up', '--store', ''],
      ['file', 'memory', 'rados'],
    ],
    [['volume', 'import', ''], []],
    [
      ['completion', ''],
      ['bash', 'zsh', 'fish'],
    ],
  ])('of %j', async (words, candidates) => {
    const { status, stdout } = await runRow(['_complete', '--', ...words], { socket: node.socketPath });
    expect(status).toBe(0);
    expect(stdout.split('\n').filter(Boolean)).toEqual(candidates);
  });

  it('offers no candidates and prints no error without a node', async () => {
    expect(await cli(['_complete', '--', 'volume', 'info', ''], { socket: '/nowhere' })).toMatchObject({
      status: 0,
      stdout: '',
      stderr: '',
    });
  });

  it('works in bash, and never executes a volume name', async () => {
    const press = async (line: string) => {
      const words = line.split(' ');
      const script = `source <(archipelago completion bash)
        COMP_WORDS=(archipelago ${words.map((word) => `'${word}'`).join(' ')}); COMP_CWORD=${words.length}
        compopt() { echo files; }; _archipelago; printf '%s\\n' "\${COMPREPLY[@]}"`;
      const env = { PATH: `${bin}:${process.env['PATH']}`, ARCHIPELAGO_SOCKET: node.socketPath };
      const { stdout, stderr } = await promisify(execFile)('bash', ['--norc', '-c', script], {
        cwd: node.directory,
        env,
      });
      return (stderr + stdout).split('\n').filter(Boolean);
    };
    expect(await press('volume sn')).toEqual(['snapshot', 'snapshot-group']);
    expect(await press('volume info ')).toEqual(['disk1', 'disk\\ two', '\\$\\(touch\\ hacked\\)', 'disk1@a']);
    expect(await press('volume import ')).toEqual(['files']);
    expect(spawnSync('ls', [node.directory], { encoding: 'utf8' }).stdout).not.toContain('hacked');
  });

  it.each(['bash', 'zsh', 'fish'])('prints a script for %s', async (shell) => {
    const { status, stdout } = await cli(['completion', shell]);
    expect(status).toBe(0);
    expect(stdout).toContain('archipelago _complete --');
    expect((await cli(['completion', shell, '--json'])).json).toEqual({ shell, script: stdout });
  });
});
