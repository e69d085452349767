/** The fields that ListTopAgents and ListOutliers share. */
export interface UsageRequest {
  selector: string
  family: string
  pageSize: number
  pageToken: string
}
