//! Operating a cluster while a region is down, and after it is lost for good.
