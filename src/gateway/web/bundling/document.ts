/** The only HTML document of a web application. */
import type { BundleFiles } from './compile.ts';

/** `body` has lines of HTML. */
export function renderDocument({ directory, paths }: BundleFiles, body: readonly string[]): string {
  const url = (path: string) => `./${directory}/${path}`;
  const links = (relation: string, pattern: RegExp) =>
    paths.filter((path) => pattern.test(path)).map((path) => `<link rel="${relation}" href="${url(path)}">`);
  return [
    '<!doctype html>',
    '<html lang="en">',
    '<head>',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    '<meta name="color-scheme" content="light dark">',
    '<title>Archipelago</title>',
    ...links('icon', /^icon\.svg$/),
    ...links('stylesheet', /\.css$/),
    `<script type="module" src="${url('main.js')}"></script>`,
    // Without these, the first chart would wait for the download of its library.
    ...links('modulepreload', /(?<!-worker)\.js$/),
    '</head>',
    '<body>',
    ...body,
    '</body>',
    '</html>\n',
  ].join('\n');
}
