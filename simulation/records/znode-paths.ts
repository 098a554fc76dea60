/** The znodes that the znode workload uses, shared by its clients and its checkers. */
export const workloadPaths = {
  root: '/w',
  queue: '/w/q',
  ephemerals: '/w/e',
  pair: ['/w/pair-a', '/w/pair-b'],
  own: (session: string) => `/w/own-${session}`,
  register: (index: number) => `/w/r${index}`,
} as const;
