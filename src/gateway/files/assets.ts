/** The files page and its assets. */
import { type AssetRequest, type AssetResponse, Assets } from '../web/bundling/assets.ts';

const assets = new Assets('the page', new URL('bundle-main.ts', import.meta.url));

export const findFilesAsset = (request: AssetRequest): Promise<AssetResponse> => assets.find(request);
