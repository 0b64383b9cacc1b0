/** The dashboard's only HTML document, and its content security policy. */
import { OPERATIONS } from '../../api/admin.ts';
import type { Operation } from '../../api/operation.ts';
import type { BundleFiles, Page } from '../web/bundling/compile.ts';
import { renderDocument } from '../web/bundling/document.ts';

/** A node accepts tokens. `archipelago dashboard` accepts the one-time links that it prints. */
export type SignInMethod = 'token' | 'link';

export function renderPage(files: BundleFiles, signInMethod: SignInMethod): Page {
  const operations = Object.entries<Operation>(OPERATIONS).map(([id, { route, role = 'admin', kind = 'request' }]) => [
    id,
    { route, role, kind },
  ]);
  const html = renderDocument(files, [
    `<script type="application/json" id="operations">${JSON.stringify(Object.fromEntries(operations))}</script>`,
    `<div id="app" data-sign-in="${signInMethod}"></div>`,
    '<noscript>The dashboard needs JavaScript.</noscript>',
  ]);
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
