/**
 * The child process that builds the bundle of the files page. A running node forks this file after an upgrade: its path
 * and its message must stay compatible.
 */
import { join } from 'node:path';
import { sendBundle } from '../web/bundling/child.ts';
import { renderDocument } from '../web/bundling/document.ts';

const BODY = ['<div id="app"></div>', '<noscript>This page needs JavaScript.</noscript>'];

await sendBundle(async () => {
  const { compileBundle } = await import('../web/bundling/compile.ts');
  return compileBundle(join(import.meta.dirname, 'web'), (files) => ({ html: renderDocument(files, BODY) }));
});
