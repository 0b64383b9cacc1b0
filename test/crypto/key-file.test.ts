import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseKey, readKeyFile } from '../../src/crypto/key-file.ts';
import { temporaryDirectory } from '../backup/support.ts';

const parse = (content: string | Buffer) => parseKey(Buffer.from(content), 'the file');
const TEXT = 'café au  lait\nc2Vjb25kIGxpbmU=';

it.each<[string, string | Buffer]>([
  ['no final newline', TEXT],
  ['blank lines and outer spaces', `\n ${TEXT} \t\n\n`],
  ['CRLF', `${TEXT}\n`.replaceAll('\n', '\r\n')],
  ['a byte order mark', `\ufeff${TEXT}\n`],
  ['UTF-16LE', Buffer.from(`\ufeff${TEXT}\r\n`, 'utf16le')],
  ['UTF-16BE', Buffer.from(`\ufeff${TEXT}\r\n`, 'utf16le').swap16()],
  ['no-break spaces', TEXT.replaceAll(' ', '\u00a0')],
  ['decomposed accents', TEXT.normalize('NFD')],
])('reads the same key from a text with %s', (_, content) => {
  expect(parse(content).toString()).toBe(TEXT);
});

it('keeps all bytes of a binary key, but for final line ends', () => {
  for (const end of ['', '0a', '0d0a'])
    expect(parse(Buffer.from(`20800d0a00fe20${end}`, 'hex')).toString('hex')).toBe('20800d0a00fe20');
});

it('refuses an empty, endless or missing file', async () => {
  for (const content of ['', '\n', ' \r\n', '\ufeff', Buffer.alloc(32)]) expect(() => parse(content)).toThrow('empty');
  await expect(readKeyFile('/dev/urandom')).rejects.toThrow('is larger than');
  await expect(readKeyFile(join(temporaryDirectory(), 'absent'))).rejects.toThrow('does not exist');
  await expect(readKeyFile(temporaryDirectory())).rejects.toThrow('is not a file');
});
