/** The dashboard's page and assets, for each way to sign in. */
import { Assets } from '../web/bundling/assets.ts';
import type { SignInMethod } from './page.ts';

const assetsFor = (method: SignInMethod) =>
  new Assets('the dashboard', new URL('bundle-main.ts', import.meta.url), method);

export const ASSETS = { token: assetsFor('token'), link: assetsFor('link') };
