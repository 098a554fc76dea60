/** The generated files of the Python module. */
import { fileURLToPath } from 'node:url';
import { formatLimits } from './limits.ts';
import { formatReplyTypes } from './replies.ts';
import { formatRequestTypes } from './requests.ts';

const locate = (name: string) =>
  fileURLToPath(new URL(`../../integrations/python/mesozoo/_types/${name}`, import.meta.url));

/** By path: the function that returns the content. */
export const generatedFiles = {
  [locate('requests.py')]: formatRequestTypes,
  [locate('replies.py')]: formatReplyTypes,
  [locate('limits.py')]: formatLimits,
};
