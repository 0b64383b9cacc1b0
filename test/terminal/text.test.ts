import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { printError, printResult, table } from '../../src/terminal/output.ts';
import { appearance, quoted, visible } from '../../src/terminal/text.ts';

describe('user-supplied text', () => {
  it('has control, invisible and bidirectional characters escaped', () => {
    expect(visible('a\u001b[31mb')).toBe('a\\u{1b}[31mb');
    expect(visible('first\u200b')).toBe('first\\u{200b}');
    expect(visible('gnp.\u202eexe')).toBe('gnp.\\u{202e}exe');
    expect(visible('Größe Ω 磁盘 🖴')).toBe('Größe Ω 磁盘 🖴');
    expect(table(['NAME', 'KIND'], [['x\u009bA', 'volume']])).toBe('NAME      KIND\nx\\u{9b}A  volume');
  });

  it.each([
    ['磁盘', 4],
    ['ＡＢ', 4],
    ['ｱｲ', 2],
    ['cafe\u0301', 4],
    ['q\u0323\u0307', 1],
    ['한글'.normalize('NFD'), 4],
    ['हिन्दी', 5],
    ['🚀', 2],
  ])('is aligned in a table: %s takes %i columns', (name, columns) => {
    expect(table(['LONG NAME', 'KIND'], [[name, 'volume']])).toBe(
      `LONG NAME  KIND\n${name}${' '.repeat(11 - columns)}volume`,
    );
  });

  it('reaches the terminal without control characters in results and errors, and unchanged in JSON', () => {
    const printed: string[] = [];
    for (const stream of [process.stdout, process.stderr]) {
      const write = vi.spyOn(stream, 'write').mockImplementation((text) => printed.push(String(text)) > 0);
      onTestFinished(() => write.mockRestore());
    }
    const text = 'a\x1b\x7f\x9b\r';
    for (const asJson of [true, false]) {
      printResult({ json: text, text }, asJson);
      printError(new ArchipelagoError('internal', text, { cause: new Error(text) }), asJson);
    }
    expect(printed.join('').replaceAll('\n', '')).not.toMatch(/\p{Cc}/u);
    expect(printed.slice(0, 2).map((line) => JSON.parse(line))).toMatchObject([text, { error: { message: text } }]);
  });

  it.each([
    ['disk1', 'Disk1'],
    ['café', 'cafe\u0301'],
    ['first', 'first\u200b'],
    ['disk', 'd\u0456sk'],
    ['a b', 'a\u00a0b'],
    ['ＡＢ', 'AB'],
  ])('looks the same: %j and %j', (one, other) => {
    expect(appearance(one)).toBe(appearance(other));
  });

  it.each([
    ['disk1', 'disk2'],
    ['a-b', 'a_b'],
    ['磁盘', '磁片'],
  ])('looks different: %j and %j', (one, other) => {
    expect(appearance(one)).not.toBe(appearance(other));
  });

  it('is quoted as one shell word, for any content', () => {
    const words = fc
      .sample(fc.string({ unit: 'grapheme', maxLength: 30 }), { numRuns: 200, seed: 1 })
      .map((word) => word.replaceAll('\0', ''));
    const all = [...words, "it's", '$(reboot)', '`x`', 'a b', '', '-n', '"', '\\', 'a\nb', '~', '*'];
    const printed = execFileSync('sh', ['-c', `printf '%s\\0' ${all.map(quoted).join(' ')}`], { encoding: 'utf8' });
    expect(printed.split('\0').slice(0, -1)).toEqual(all);
  });
});
