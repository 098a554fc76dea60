/** The accounts of the lab's name service. Their ids are as large as those that SSSD derives. */
export const GROUP_ID = 1_234_400_513;
export const USER_IDS = {
  ada: 1_234_401_101,
  bob: 1_234_401_102,
  'cy@ad.example.org': 1_234_401_103,
};
export type Colleague = keyof typeof USER_IDS;
export type Account = Colleague | 'root';
export const COLLEAGUES = Object.keys(USER_IDS) as Colleague[];

const formatLines = (format: (name: Colleague) => string) =>
  COLLEAGUES.map((name) => `${name}:${format(name)}\n`).join('');

/** The files of libnss-extrausers. */
export const ACCOUNT_FILES = {
  passwd: formatLines((name) => `*:${USER_IDS[name]}:${GROUP_ID}::/home/${name}:/bin/bash`),
  group: `lab:*:${GROUP_ID}:\n`,
};

/** Returns a command prefix that logs in, also while the name service is away. */
export function formatLogin(account: Account): string {
  const names = `USER=${account} LOGNAME=${account} SHELL=/bin/bash`;
  if (account === 'root') return `env ${names} HOME=/root`;
  const ids = `--reuid ${USER_IDS[account]} --regid ${GROUP_ID} --groups ${GROUP_ID}`;
  return `setpriv ${ids} env ${names} HOME=/home/${account}`;
}
