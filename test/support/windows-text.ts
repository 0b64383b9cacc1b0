/** The forms in which editors on Windows save a text. */
const withCrlf = (text: string) => text.replaceAll('\n', '\r\n');

export const WINDOWS_ENCODINGS: [string, (text: string) => Buffer][] = [
  ['CRLF', (text) => Buffer.from(withCrlf(text))],
  ['a byte order mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['UTF-16', (text) => Buffer.from(`\ufeff${withCrlf(text)}`, 'utf16le')],
];
