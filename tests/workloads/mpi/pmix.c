/* Ranks of the same parity meet in a fence of their own. Each prints what the next of them has put,
 * and then what its neighbour has put, which no fence has carried. */
#include <assert.h>
#include <pmix.h>
#include <stdio.h>

static unsigned get(pmix_proc_t proc, pmix_rank_t rank) {
  pmix_value_t *value;
  proc.rank = rank;
  assert(!PMIx_Get(&proc, "square", NULL, 0, &value));
  return value->data.uint32;
}

int main(void) {
  pmix_proc_t self;
  assert(!PMIx_Init(&self, NULL, 0));
  pmix_value_t square = {.type = PMIX_UINT32, .data.uint32 = self.rank * self.rank};
  assert(!PMIx_Put(PMIX_GLOBAL, "square", &square) && !PMIx_Commit());
  pmix_proc_t pair[] = {self, self};
  pair[0].rank = self.rank % 2;
  pair[1].rank = self.rank % 2 + 2;
  pmix_info_t collect = {.key = PMIX_COLLECT_DATA, .value = {.type = PMIX_BOOL, .data.flag = true}};
  assert(!PMIx_Fence(pair, 2, &collect, 1));
  printf("%u %u %u\n", self.rank, get(self, self.rank ^ 2), get(self, self.rank ^ 3));
  assert(!PMIx_Fence(NULL, 0, NULL, 0));
  return PMIx_Finalize(NULL, 0);
}
