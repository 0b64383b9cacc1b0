/** Builds the files that the dashboard serves. */
import { join } from 'node:path';
import { type Bundle, compileBundle } from '../web/bundling/compile.ts';
import { renderPage, type SignInMethod } from './page.ts';

export function buildBundle(signInMethod: SignInMethod): Bundle {
  return compileBundle(join(import.meta.dirname, 'web'), (files) => renderPage(files, signInMethod));
}
