/** The dashboard's only HTML document, and its content security policy. */
import { OPERATIONS } from '../../api/admin.ts';
import type { Operation } from '../../api/operation.ts';

/** A node accepts tokens. `archipelago dashboard` accepts the one-time links that it prints. */
export type SignInMethod = 'token' | 'link';

export interface Page {
  readonly html: string;
  readonly policy: string;
}

interface PageParts {
  /** Relative, so that a proxy can serve the dashboard below a path. */
  readonly directory: string;
  /** All files in `directory`. */
  readonly paths: readonly string[];
  readonly signInMethod: SignInMethod;
}

export function renderPage({ directory, paths, signInMethod }: PageParts): Page {
  const url = (path: string) => `./${directory}/${path}`;
  const links = (relation: string, pattern: RegExp) =>
    paths.filter((path) => pattern.test(path)).map((path) => `<link rel="${relation}" href="${url(path)}">`);
  const operations = Object.entries<Operation>(OPERATIONS).map(([id, { route, role = 'admin', kind = 'request' }]) => [
    id,
    { route, role, kind },
  ]);
  const html = [
    '<!doctype html>',
    '<html lang="en">',
    '<head>',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    '<meta name="color-scheme" content="light dark">',
    '<title>Archipelago</title>',
    ...links('icon', /^icon\.svg$/),
    ...links('stylesheet', /\.css$/),
    `<script type="application/json" id="operations">${JSON.stringify(Object.fromEntries(operations))}</script>`,
    `<script type="module" src="${url('main.js')}"></script>`,
    // Without these, the first chart would wait for the download of its library.
    ...links('modulepreload', /\.js$/),
    '</head>',
    '<body>',
    `<div id="app" data-sign-in="${signInMethod}"></div>`,
    '<noscript>The dashboard needs JavaScript.</noscript>',
    '</body>',
    '</html>\n',
  ].join('\n');
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "worker-src 'none'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ');
  return { html, policy };
}
